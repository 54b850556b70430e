-- sales.sql with two columns and their sums in another order.

CREATE TABLE sales (
    shop STRING, cents INT, items INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts
) WITH (
    'connector' = 'kafka', 'topic' = 'sales', 'properties.bootstrap.servers' = 'kafka:9092',
    'scan.startup.mode' = 'earliest-offset', 'format' = 'json'
);

CREATE TABLE hourly (shop STRING, since TIMESTAMP(0), cents INT, items INT)
WITH ('connector' = 'print');

INSERT INTO hourly
SELECT shop, window_start, SUM(cents), SUM(items)
FROM TABLE(TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '1' HOUR))
GROUP BY shop, window_start, window_end;
