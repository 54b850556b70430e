SET 'execution.checkpointing.interval' = '1s';
CREATE TABLE items (id INT PRIMARY KEY NOT ENFORCED, price INT) WITH (
  'connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/shop', 'table-name' = 'items'
);
CREATE TABLE backup WITH ('table-name' = 'backup') LIKE items;
INSERT INTO backup SELECT * FROM items;
