-- Open tickets by queue, in mini-batches.
SET 'table.exec.mini-batch.enabled' = 'true';
SET 'table.exec.mini-batch.allow-latency' = '5 s';
SET 'table.exec.mini-batch.size' = '1000';

CREATE TABLE tickets (id INT, queue STRING, PRIMARY KEY (id) NOT ENFORCED) WITH (
    'connector' = 'upsert-kafka', 'topic' = 'tickets',
    'key.format' = 'json', 'value.format' = 'json');

CREATE TABLE backlog (queue STRING, tickets BIGINT, PRIMARY KEY (queue) NOT ENFORCED) WITH (
    'connector' = 'upsert-kafka', 'topic' = 'backlog',
    'key.format' = 'json', 'value.format' = 'json');

INSERT INTO backlog SELECT queue, COUNT(*) FROM tickets GROUP BY queue;
