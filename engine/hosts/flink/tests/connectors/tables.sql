CREATE TABLE counts (id bigint PRIMARY KEY, n bigint, at timestamptz DEFAULT now());
CREATE TABLE log (serial_number bigserial, id bigint, n bigint);
CREATE TABLE second_log (id bigint, n bigint);
CREATE TABLE maxima (id bigint PRIMARY KEY, n bigint);
CREATE TABLE ledger (payment bigint PRIMARY KEY, account bigint);
CREATE TABLE drawn (own uuid PRIMARY KEY DEFAULT gen_random_uuid(), id bigint, n bigint);
CREATE UNIQUE INDEX CONCURRENTLY drawn_n ON drawn (n);
