-- Each further paragraph is a script, which follows this one. Its results come after `-->`.
-- Each table has two records: k is 'a', v is 1 and 2, and ts is second 1 and 2.
CREATE TABLE t (k STRING, v INT, ts TIMESTAMP(3), p AS PROCTIME(), WATERMARK FOR ts AS ts)
WITH ('connector' = 'datagen');

SELECT ts, CAST(ts AS DATE), CAST(v AS FLOAT) / 4, MAP[v, k], ROW(v, 1.50) FROM t WHERE v = 1;
--> publish +I ["2026-01-01 00:00:01.000","2026-01-01",0.25,[[1,"a"]],[1,"1.50"]]

/* a; b */ SET table.local-time-zone=GMT+01:00; -- it's not quoted
SELECT ';', FROM_UNIXTIME(0);
RESET;
SELECT FROM_UNIXTIME(0);
--> publish +I [";","1970-01-01 01:00:00"]
--> publish-2 +I ["1970-01-01 00:00:00"]

CREATE TABLE o (v INT);
BEGIN STATEMENT SET; INSERT INTO o VALUES (0); INSERT INTO o SELECT v FROM t WHERE v = 1; END;
EXECUTE STATEMENT SET BEGIN INSERT INTO o SELECT v FROM t WHERE v = 2; END;
--> o +I [0]
--> o +I [1]
--> o +I [2]

CREATE CATALOG lake WITH ('type' = 'paimon');
USE MODULES core;
CALL lake.sys.compact('shop.copied');
CREATE TABLE lake.shop.copied AS SELECT v FROM t WHERE v = 1;
INSERT INTO lake.shop.undeclared SELECT v FROM t WHERE v = 2;
--> copied +I [1]
--> undeclared +I [2]

CREATE TABLE o (k STRING, v INT)
WITH ('connector' = 'hudi', 'hoodie.datasource.write.recordkey.field' = 'k');
INSERT INTO o SELECT k, SUM(v) FROM t GROUP BY k;
--> o +I ["a",1]
--> o +U ["a",3]

CREATE MATERIALIZED TABLE m FRESHNESS = INTERVAL '10' SECOND AS SELECT DISTINCT k FROM t;
CREATE MATERIALIZED TABLE n FRESHNESS = INTERVAL '10' SECOND AS SELECT UPPER(k) AS k FROM m;
--> m +I ["a"]
--> n +I ["A"]

CREATE TABLE o (k STRING) WITH ('connector' = 'print');
DROP TABLE o;
CREATE TABLE o (v INT) WITH ('connector' = 'kinesis', 'format' = 'avro');
INSERT INTO o SELECT v FROM t WHERE v = 1;
--> o +I [1]

CREATE TABLE f (k INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'filesystem', 'path' = '/data', 'format' = 'json');
SELECT SUM(v) FROM f GROUP BY TUMBLE(ts, INTERVAL '2' SECOND);
--> publish +I [1]

CREATE TABLE d (k STRING, v INT) WITH ('connector' = 'jdbc', 'lookup.cache.max-rows' = '9');
SELECT t.v, d.k FROM t LEFT JOIN d FOR SYSTEM_TIME AS OF t.p ON d.v = t.v * t.v;
--> publish +I [1,"a"]
--> publish +I [2,null]

ADD JAR '/missing/connector.jar';
ADD JAR 'classes';
CREATE FUNCTION twice AS 'Functions$Twice';
CREATE FUNCTION later AS 'Functions$Later';
SELECT twice(v), later(v) FROM t WHERE v = 2;
--> publish +I [4,-2]

CREATE TEMPORARY SYSTEM FUNCTION total AS 'Functions$Total' USING JAR 'classes';
SELECT total(v) FROM t;
--> publish +I [1]
--> publish -U [1]
--> publish +U [3]

SELECT FROM t;
--> Parse of statement 2 in line 5

SELECT v FROM t;
SELECT missing FROM t;
--> Plan of statement 3 in line 6

-- only publish-2
SELECT v FROM t;
SELECT DISTINCT k FROM t;
--> publish-2 +I ["a"]

-- only publish
SELECT v FROM t;
ALTER TABLE t DROP missing;
--> Plan of statement 3 in line 7

SHOW TABLES; DESCRIBE t; HELP;
SELECT 1;
QUIT;
SELECT 2;
--> publish +I [1]

SELECT 1;
SHOW TABLES
SELECT 2;
--> Parse of statement 3 in line 6

CREATE TABLE o (v INT);
BEGIN STATEMENT SET; INSERT INTO o VALUES (0); SET 'table.exec.state.ttl' = '1 s'; END;
--> Plan of statement 5 in line 6

SELECT 1; END;
--> Plan of statement 3 in line 5

CREATE TABLE q (v INT) WITH ('connector' = 'kafka', 'format' = 'json');
SELECT v FROM q /*+ OPTIONS('scan.startup.mode' = 'earliest') */;
--> Plan of statement 3 in line 6

CREATE TABLE q (v INT) WITH ('connector' = 'kafka', 'format' = 'json',
'scan.startup.mode' = 'specific-offsets',
'scan.startup.specific-offsets' = 'partition:0,offset:1;partition:1,ofset:2');
SELECT v FROM q;
--> Plan of statement 3 in line 8

CREATE TEMPORARY SYSTEM FUNCTION unfit AS 'Functions$Unfit' USING JAR 'classes';
SELECT unfit(v) FROM t;
--> Plan of statement 3 in line 6
