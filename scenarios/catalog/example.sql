-- Revenue by region, from a topic into a database.
--
--     stormglass run example.sql --input orders=example-orders.jsonl

SET 'execution.checkpointing.interval' = '5 s';

CREATE TABLE orders (
    id BIGINT,
    region STRING,
    amount DECIMAL(10, 2),
    status STRING
) WITH (
    'connector' = 'kafka',
    'topic' = 'orders',
    'properties.bootstrap.servers' = 'kafka:9092',
    'scan.startup.mode' = 'earliest-offset',
    'format' = 'json'
);

CREATE TABLE revenue (
    region STRING,
    orders BIGINT,
    amount DECIMAL(12, 2),
    PRIMARY KEY (region) NOT ENFORCED
) WITH (
    'connector' = 'jdbc',
    'url' = 'jdbc:postgresql://db:5432/shop',
    'table-name' = 'revenue'
);

INSERT INTO revenue
SELECT region, COUNT(*), SUM(amount)
FROM orders
WHERE status = 'paid' AND region IS NOT NULL
GROUP BY region;
