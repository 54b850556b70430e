-- Revenue by region and hour, from a topic into a database. No address here is contacted.
SET 'execution.checkpointing.interval' = '5 s';

CREATE TABLE orders (
    region STRING,
    amount DECIMAL(10, 2),
    placed TIMESTAMP(3)
) WITH (
    'connector' = 'kafka',
    'topic' = 'orders',
    'properties.bootstrap.servers' = 'kafka:9092',
    'scan.startup.mode' = 'earliest-offset',
    'format' = 'json'
);

CREATE TABLE revenue (
    region STRING,
    since TIMESTAMP(3),
    total DECIMAL(12, 2),
    PRIMARY KEY (region, since) NOT ENFORCED
) WITH (
    'connector' = 'jdbc',
    'url' = 'jdbc:postgresql://db:5432/shop',
    'table-name' = 'revenue'
);

INSERT INTO revenue
SELECT region, FLOOR(placed TO HOUR), SUM(amount)
FROM orders
WHERE region IS NOT NULL
GROUP BY region, FLOOR(placed TO HOUR);
