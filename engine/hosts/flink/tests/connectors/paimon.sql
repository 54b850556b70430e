SET 'execution.checkpointing.interval' = '1s';
CREATE TEMPORARY TABLE numbers (n BIGINT) WITH (
  'connector' = 'datagen',
  'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '120'
);
CREATE CATALOG lake WITH ('type' = 'paimon', 'warehouse' = 's3://shop/warehouse');
CREATE TABLE lake.`default`.sums (id BIGINT PRIMARY KEY NOT ENFORCED, n BIGINT) WITH (
  'bucket' = '2', 'merge-engine' = 'aggregation', 'fields.n.aggregate-function' = 'sum'
);
INSERT INTO lake.`default`.sums SELECT n % 10, n FROM numbers;
