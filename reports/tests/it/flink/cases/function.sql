CREATE TABLE calls (id BIGINT)
WITH ('connector'='kafka','topic'='calls','format'='json');
CREATE TABLE bill (id BIGINT, code STRING)
WITH ('connector'='print');
CREATE TEMPORARY FUNCTION code AS 'f.code' LANGUAGE PYTHON;
INSERT INTO bill SELECT id, code(id) FROM calls;
