CREATE TABLE clicks (id INT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '20');
CREATE TABLE archive (id INT) WITH (
  'connector' = 'filesystem', 'path' = 'archive', 'format' = 'json',
  'sink.rolling-policy.rollover-interval' = '1s', 'sink.rolling-policy.check-interval' = '1s');
INSERT INTO archive SELECT * FROM clicks;
