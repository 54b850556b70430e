-- sales.sql with a filter.

CREATE TABLE sales (
    shop STRING, items INT, cents INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts
) WITH (
    'connector' = 'kafka', 'topic' = 'sales', 'properties.bootstrap.servers' = 'kafka:9092',
    'scan.startup.mode' = 'earliest-offset', 'format' = 'json'
);

CREATE TABLE hourly (shop STRING, since TIMESTAMP(0), items INT, cents INT)
WITH ('connector' = 'print');

INSERT INTO hourly
SELECT shop, window_start, SUM(items), SUM(cents)
FROM TABLE(TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '1' HOUR))
WHERE cents > 0
GROUP BY shop, window_start, window_end;
