CREATE TABLE readings (device STRING, val STRING, observed TIMESTAMP(3))
WITH ('topic' = 'readings', 'connector' = 'kafka', 'properties.bootstrap.servers' =
'broker:9092', 'format' = 'json');
CREATE TABLE latest (device STRING, val STRING, PRIMARY KEY (device) NOT ENFORCED)
WITH ('topic' = 'latest', 'connector' = 'upsert-kafka', 'properties.bootstrap.servers' =
'broker:9092', 'key.format' = 'json', 'value.format' = 'json');
INSERT INTO latest SELECT device, val
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY device ORDER BY observed DESC) AS rn FROM
readings) WHERE rn = 1;
