SET 'execution.checkpointing.interval' = '10 s';
SET 'table.exec.source.idle-timeout' = '5 min';

CREATE TABLE orders (id INT, customer INT, product INT, currency STRING, amount DECIMAL(10, 2),
    ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3), pt AS PROCTIME(),
    WATERMARK FOR ts AS ts - INTERVAL '30' SECOND)
WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json',
    'scan.startup.mode' = 'earliest-offset');
CREATE TABLE payments (order_id INT, paid TIMESTAMP_LTZ(3),
    WATERMARK FOR paid AS paid - INTERVAL '1' MINUTE)
WITH ('connector' = 'kafka', 'topic' = 'payments', 'format' = 'json',
    'json.timestamp-format.standard' = 'ISO-8601');
CREATE TABLE customers (id INT, region STRING, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'kafka', 'topic' = 'customers', 'format' = 'debezium-json');
CREATE TABLE rates (currency STRING, rate DECIMAL(6, 2), valid TIMESTAMP_LTZ(3),
    WATERMARK FOR valid AS valid, PRIMARY KEY (currency) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'rates', 'key.format' = 'json',
    'value.format' = 'json');
CREATE TABLE products (id INT, category STRING, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/shop', 'table-name' = 'products');

CREATE TABLE totals (region STRING, category STRING, orders BIGINT, buyers BIGINT,
    PRIMARY KEY (region, category) NOT ENFORCED)
WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/shop', 'table-name' = 'totals');
CREATE TABLE revenue (window_end TIMESTAMP(3), euros DECIMAL(20, 4))
WITH ('connector' = 'kafka', 'topic' = 'revenue', 'format' = 'json',
    'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = 'revenue');
CREATE TABLE unpaid (id INT)
WITH ('connector' = 'kafka', 'topic' = 'unpaid', 'format' = 'json',
    'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = 'unpaid');
CREATE TABLE best (window_end TIMESTAMP(3), place BIGINT, product INT)
WITH ('connector' = 'kafka', 'topic' = 'best', 'format' = 'json',
    'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = 'best');

CREATE VIEW converted AS SELECT o.ts, o.amount * r.rate AS euros
    FROM orders o JOIN rates FOR SYSTEM_TIME AS OF o.ts r ON o.currency = r.currency;
CREATE VIEW sold AS SELECT window_start, window_end, product, COUNT(*) AS n
    FROM TABLE(HOP(TABLE orders, DESCRIPTOR(ts), INTERVAL '5' MINUTE, INTERVAL '10' MINUTE))
    GROUP BY window_start, window_end, product;

EXECUTE STATEMENT SET BEGIN
INSERT INTO totals SELECT region, category, COUNT(*), COUNT(DISTINCT customer)
    FROM orders o JOIN products FOR SYSTEM_TIME AS OF o.pt p ON o.product = p.id
    JOIN customers c ON o.customer = c.id
    WHERE region IS NOT NULL AND category IS NOT NULL GROUP BY region, category;
INSERT INTO revenue SELECT window_end, SUM(euros)
    FROM TABLE(TUMBLE(TABLE converted, DESCRIPTOR(ts), INTERVAL '5' MINUTE))
    GROUP BY window_start, window_end;
INSERT INTO unpaid SELECT o.id FROM orders o LEFT JOIN payments p
    ON o.id = p.order_id AND p.paid BETWEEN o.ts AND o.ts + INTERVAL '10' MINUTE
    WHERE p.order_id IS NULL;
INSERT INTO best SELECT window_end, place, product FROM (SELECT *, ROW_NUMBER() OVER (
    PARTITION BY window_start, window_end ORDER BY n DESC, product) AS place FROM sold)
    WHERE place <= 3;
END;
