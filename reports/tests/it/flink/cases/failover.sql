SET 'restart-strategy.type' = 'fixed-delay';
SET 'restart-strategy.fixed-delay.attempts' = '100';
CREATE TABLE offers (id INT, price INT) WITH (
  'topic' = 'offers', 'scan.startup.mode' = 'timestamp',
  'scan.startup.timestamp-millis' = '1767225600000', 'connector' = 'kafka',
  'properties.bootstrap.servers' = 'broker:9092', 'format' = 'json');
CREATE TABLE search_index (id INT, price INT) WITH (
  'connector' = 'elasticsearch-7', 'hosts' = 'http://search:9200', 'index' = 'offers');
INSERT INTO search_index SELECT * FROM offers;
