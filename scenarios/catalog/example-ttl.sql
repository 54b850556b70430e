-- Each order with the name of its shop. State is kept for a day, so that it does not grow for ever.
SET 'table.exec.state.ttl' = '1 d';

CREATE TABLE orders (id INT, shop INT)
WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json');

CREATE TABLE shops (id INT, name STRING, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'kafka', 'topic' = 'shops', 'format' = 'debezium-json');

CREATE TABLE receipts (id INT, name STRING) WITH ('connector' = 'print');

INSERT INTO receipts
SELECT o.id, s.name FROM orders AS o LEFT JOIN shops AS s ON o.shop = s.id;
