SET 'table.local-time-zone' = 'Europe/Berlin';
SET 'table.exec.sink.not-null-enforcer' = 'DROP';
SET 'table.exec.sink.type-length-enforcer' = 'TRIM_PAD';
-- Inserts.
CREATE TABLE t (id INT, k INT, v INT, x DOUBLE, d DECIMAL(8, 2), s STRING, ms BIGINT,
  ts AS TO_TIMESTAMP_LTZ(ms, 3), pt AS PROCTIME(), WATERMARK FOR ts AS ts)
WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');
-- Changes without and with a key.
CREATE TABLE c WITH ('topic' = 'c', 'format' = 'debezium-json') LIKE t;
CREATE TABLE u (PRIMARY KEY (id) NOT ENFORCED) WITH ('topic' = 'u') LIKE c;
CREATE TABLE cached (id INT, k INT, v INT, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'jdbc', 'table-name' = 'cached', 'lookup.cache' = 'PARTIAL',
  'lookup.partial-cache.max-rows' = '3', 'lookup.partial-cache.expire-after-write' = '40 min');
CREATE TABLE keyed (k INT, v BIGINT, s VARCHAR(2), PRIMARY KEY (k) NOT ENFORCED)
WITH ('connector' = 'jdbc', 'table-name' = 'keyed');
CREATE TABLE buffered WITH ('sink.buffer-flush.interval' = '9 min') LIKE keyed;
CREATE VIEW tumbled AS SELECT * FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '20' MINUTE);
CREATE VIEW sizes AS SELECT id, COUNT(*) v, MAX(k) k FROM t GROUP BY id;
