-- Version 0.3 closed a report without deleting its copies.
DELETE FROM reported_message WHERE report IN (SELECT id FROM abuse_report WHERE closed_at IS NOT NULL);

INSERT INTO meta (key, value) VALUES ('schema/48/usable_from', CAST('47' AS BLOB)) ON CONFLICT DO NOTHING;
