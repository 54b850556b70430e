CREATE TABLE u (db STRING METADATA FROM 'database_name' VIRTUAL, id INT, name STRING, PRIMARY KEY
(id) NOT ENFORCED)
WITH ('connector' = 'mysql-cdc', 'hostname' = 'h', 'username' = 'u', 'password' = 'example',
'database-name' = 'shard_[0-9]+', 'table-name' = 'u');
CREATE TABLE o (db STRING, id INT, name STRING, PRIMARY KEY (db, id) NOT ENFORCED)
WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/bi', 'table-name' = 'o');
INSERT INTO o SELECT * FROM u;
