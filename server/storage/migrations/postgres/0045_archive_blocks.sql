-- first: LOCK TABLE archive_database IN ACCESS EXCLUSIVE MODE;

-- The mover copies this from the archive database before it assigns an owner there.
ALTER TABLE archive_database ADD COLUMN has_blocks boolean NOT NULL DEFAULT false;

-- The blocks that could not be decoded when they were last read.
CREATE TABLE archive_damage (
    database text COLLATE "C" NOT NULL,
    owner bigint NOT NULL,
    after_pos bigint NOT NULL,
    PRIMARY KEY (database, owner, after_pos)
);

-- Versions before 0.4.0 can neither read nor erase blocks.
CREATE OR REPLACE FUNCTION archive_refuse_older_version() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    names text;
BEGIN
    IF current_setting('eider.reads_archive_databases', true) IS DISTINCT FROM 'on'
        AND EXISTS (SELECT FROM archive_placement WHERE database IS NOT NULL) THEN
        RAISE EXCEPTION 'this version of Eider cannot read the messages in archive databases. '
            'Start the newer version, and empty each of them with `eider archive-db drain`';
    END IF;
    IF current_setting('eider.reads_archive_blocks', true) IS DISTINCT FROM 'on' THEN
        SELECT string_agg(name, ', ' ORDER BY name) INTO names FROM archive_database WHERE has_blocks
            AND (EXISTS (SELECT FROM archive_placement WHERE name IN (database, next_database))
            OR EXISTS (SELECT FROM archive_discard WHERE database = name AND NOT is_done));
    END IF;
    IF names IS NOT NULL THEN
        RAISE EXCEPTION 'this version of Eider cannot read compressed archive databases (%). '
            'Start the newer version, and empty each of them with `eider archive-db drain`', names;
    END IF;
    RETURN new;
END $$;

INSERT INTO meta (key, value) VALUES ('schema/45/usable_from', '39') ON CONFLICT DO NOTHING;
