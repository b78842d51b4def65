-- Only PostgreSQL has archive databases.
INSERT INTO meta (key, value) VALUES ('schema/45/usable_from', CAST('39' AS BLOB)) ON CONFLICT DO NOTHING;
