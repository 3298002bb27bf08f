-- Replicas that start together create the table one after the other.
SELECT pg_advisory_xact_lock(hashtext('orders'));

CREATE TABLE IF NOT EXISTS orders (
  path text PRIMARY KEY,
  address text NOT NULL,
  status text NOT NULL,
  changed timestamptz NOT NULL,
  placed_offset text NOT NULL UNIQUE
);
