//! Reads what an archive database really stores, including hidden rows. Blocks are decoded without Eider's code, which also keeps
//! their format from changing unnoticed.

use std::collections::BTreeSet;

use sqlx::{Connection as _, PgConnection, Row as _};

use crate::server::Postgres;

#[derive(Debug, PartialEq)]
pub struct StoredRow {
    pub database: &'static str,
    pub owner: i64,
    pub pos: i64,
    pub peer: String,
    pub has_text: bool,
}

fn number(input: &mut &[u8]) -> usize {
    let last = input.iter().position(|byte| *byte < 0x80).unwrap();
    let digits = input.split_off(..=last).unwrap().iter().rev();
    digits.fold(0, |sum, byte| (sum << 7) | usize::from(byte & 0x7f))
}

fn text(input: &mut &[u8]) -> Option<String> {
    let length = number(input).checked_sub(1)?;
    Some(String::from_utf8(input.split_off(..length).unwrap().to_vec()).unwrap())
}

fn decode(database: &'static str, data: &[u8], rows: &mut Vec<StoredRow>) {
    let content = zstd::decode_all(data).unwrap();
    let input = &mut &content[..];
    assert_eq!(number(input), 1, "the version");
    let owner = number(input) as i64;

    let mut pos = 0;
    while !input.is_empty() {
        let [_at, _flags, _size, length, distance, _kind] = [(); 6].map(|()| number(input));
        pos += distance as i64;
        let peer = text(input).unwrap();
        let _resource = text(input);
        *input = &input[length..];
        let has_text = text(input).is_some();
        rows.push(StoredRow {
            database,
            owner,
            pos,
            peer,
            has_text,
        });
    }
}

/// The positions that have word hashes.
fn indexed(mut hashes: &[u8], mut pos: i64) -> Vec<i64> {
    let mut positions = Vec::new();
    while !hashes.is_empty() {
        pos += number(&mut hashes) as i64;
        positions.push(pos);
        let words = number(&mut hashes);
        hashes = &hashes[2 * words..];
    }
    positions
}

/// All rows in order. Fails if blocks overlap, or if their peers or word hashes do not match the rows.
pub async fn stored_rows(server: &Postgres, database: &'static str) -> Vec<StoredRow> {
    let mut connection = PgConnection::connect(&server.url(database)).await.unwrap();
    let mut all =
        async |sql: &'static str| sqlx::query(sql).fetch_all(&mut connection).await.unwrap();

    let mut rows = Vec::new();
    if all("SELECT to_regclass('archive_block') IS NULL").await[0].get(0) {
        for row in
            all("SELECT owner, pos, peer, words IS NOT NULL FROM archive ORDER BY 1, 2").await
        {
            rows.push(StoredRow {
                database,
                owner: row.get(0),
                pos: row.get(1),
                peer: row.get(2),
                has_text: row.get(3),
            });
        }
        return rows;
    }

    for block in
        all("SELECT data, word_hashes, after_pos FROM archive_block ORDER BY owner, after_pos")
            .await
    {
        let start = rows.len();
        decode(database, block.get(0), &mut rows);
        let with_text = rows[start..].iter().filter(|row| row.has_text);
        assert!(
            with_text
                .map(|row| row.pos)
                .eq(indexed(block.get(1), block.get(2)))
        );
    }
    assert!(rows.is_sorted_by(|a, b| (a.owner, a.pos) < (b.owner, b.pos)));

    let listed = all("SELECT owner, peer FROM archive_block_peer").await;
    let listed: BTreeSet<(i64, &str)> = listed.iter().map(|row| (row.get(0), row.get(1))).collect();
    assert_eq!(
        listed,
        rows.iter()
            .map(|row| (row.owner, row.peer.as_str()))
            .collect()
    );
    rows
}
