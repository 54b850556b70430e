SET 'execution.checkpointing.interval' = '1s';
CREATE TEMPORARY TABLE numbers (n BIGINT) WITH (
  'connector' = 'datagen',
  'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '120'
);
CREATE TABLE log (id BIGINT, n BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 's3://shop/log', 'format' = 'parquet'
);
CREATE TABLE in_avro WITH ('format' = 'avro') LIKE log;
CREATE TABLE in_orc WITH ('format' = 'orc') LIKE log;
INSERT INTO in_avro SELECT n % 10, n FROM numbers;
INSERT INTO in_orc SELECT n % 10, n FROM numbers;
INSERT INTO log SELECT n % 10, n FROM numbers;
