-- Sales by city. Sales can be corrected, and the city of a shop is looked up in a database.
CREATE TABLE sales (id INT, shop INT, amount INT, pt AS PROCTIME(), PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'kafka', 'topic' = 'sales', 'format' = 'debezium-json');

CREATE TABLE shops (id INT, city STRING, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'jdbc', 'table-name' = 'shops');

CREATE TABLE cities (city STRING, total INT) WITH ('connector' = 'print');

INSERT INTO cities
SELECT p.city, SUM(s.amount)
FROM sales AS s JOIN shops FOR SYSTEM_TIME AS OF s.pt AS p ON s.shop = p.id
GROUP BY p.city;
