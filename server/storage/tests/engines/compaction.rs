//! Copied and imported history, which belongs to no month, returns its space on PostgreSQL.

use crate::failures::open;
use crate::server::Postgres;

const COPY: &str = "
    INSERT INTO archive (owner, pos, month, at, message, flags, kind, peer)
        SELECT 1, n, 0, n, n, 1, 1, 'bob@example.org' FROM generate_series(1, 6000) n;
    INSERT INTO message (month, id, owners, bytes)
        SELECT 0, n, 1, convert_to(repeat(md5(n::text), 4 + n % 9), 'UTF8') FROM generate_series(1, 6000) n;
    INSERT INTO message_text (message, content) SELECT n, ':1 ' || md5(n::text) FROM generate_series(1, 6000) n";

/// Leaves a row on every page, so that `VACUUM` alone frees nothing.
const DELETE_MOST: &str =
    "DELETE FROM archive WHERE pos % 10 > 0; DELETE FROM message WHERE id % 10 > 0;
    DELETE FROM message_text WHERE message % 10 > 0";

const CONTENT: &str =
    "SELECT count(*), md5(string_agg(a::text || m::text || t::text, '' ORDER BY pos))
    FROM archive a JOIN message m ON m.id = a.message JOIN message_text t ON t.message = m.id";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_without_a_month_frees_its_space() {
    // An automatic `ANALYZE` could keep old row versions alive.
    let server = Postgres::start(&["fsync=off", "autovacuum=off"]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let sql = |sql: &str| server.sql("eider", sql).expect("runs");
    let sizes = || {
        ["archive_copied", "message_copied", "message_text"].map(|table| {
            let bytes = sql(&format!("SELECT pg_total_relation_size('{table}')"));
            bytes.parse::<u64>().expect("is a number")
        })
    };
    sql(COPY);
    let full = sizes();
    s.reclaim_space().await.expect("runs");
    assert_eq!(sizes(), full, "full tables are left alone");

    sql(DELETE_MOST);
    let content = sql(CONTENT);
    // An interrupted rebuild leaves such an index.
    let failing =
        "CREATE UNIQUE INDEX CONCURRENTLY archive_copied_pkey_ccnew ON archive_copied (owner)";
    server.sql("eider", failing).expect_err("has duplicates");
    s.reclaim_space().await.expect("runs");
    for (after, before) in sizes().into_iter().zip(full) {
        assert!(after < before / 3, "{after} bytes of {before} are left");
    }
    assert_eq!(sql(CONTENT), content);
    assert_eq!(
        sql("SELECT count(*) FROM pg_index WHERE NOT indisvalid"),
        "0"
    );
    s.close().await;
}
