//! Rows that the target of a copy rejects. They are skipped and reported by name, and the copy continues.

use std::collections::{BTreeMap, HashSet};

use super::Side;
use crate::postgres::tables as postgres_tables;
use crate::tables::{Cell, TABLES, Table, may_be_rejected, row_digest};
use crate::{Error, TableCount};

/// The maximum characters of a text in a row's description.
const SHOWN_CHARS: usize = 60;

#[derive(Debug, Default)]
struct SkippedRows {
    rows: u64,
    checksum: u64,
    names: Vec<String>,
}

#[derive(Debug, Default)]
pub(super) struct LeftOut {
    tables: BTreeMap<&'static str, SkippedRows>,
    /// The skipped pubsub nodes. Rows that refer to them must be skipped too.
    nodes: HashSet<i64>,
}

impl LeftOut {
    /// Drops the rows whose node was skipped, and takes out and returns those that the target may reject.
    pub(super) fn take_risky_rows(
        &mut self,
        table: &Table,
        rows: &mut Vec<Vec<Cell>>,
    ) -> Vec<Vec<Cell>> {
        rows.retain(|row| {
            let lost = self.refers_to_skipped_node(table, row);
            if lost {
                self.add(table, row, None);
            }
            !lost
        });
        rows.extract_if(.., |row| may_be_rejected(table, row))
            .collect()
    }

    /// Writes the rows that the target may reject one at a time, and records the reason for each rejection.
    pub(super) async fn write(
        &mut self,
        source: &mut Side,
        target: &mut Side,
        table: &'static Table,
        risky_rows: Vec<Vec<Cell>>,
    ) -> Result<(), Error> {
        for row in risky_rows {
            if let Some(reason) = try_write(target, table, &row).await? {
                if let (Cell::Integer(id), "pubsub_node") = (&row[0], table.name) {
                    self.nodes.insert(*id);
                }
                let name = name(source, table, &row).await?;
                self.add(table, &row, Some(format!("{name}: {reason}")));
            }
        }
        Ok(())
    }

    fn refers_to_skipped_node(&self, table: &Table, row: &[Cell]) -> bool {
        let mut cells = table.columns.iter().zip(row);
        cells.any(|((name, _), cell)| {
            matches!(*name, "node" | "collection")
                && matches!(cell, Cell::Integer(id) if self.nodes.contains(id))
        })
    }

    fn add(&mut self, table: &Table, row: &[Cell], name: Option<String>) {
        let missing = self.tables.entry(table.name).or_default();
        missing.rows += 1;
        missing.checksum = missing.checksum.wrapping_add(row_digest(row));
        missing.names.extend(name);
    }

    /// Subtracts the skipped rows from the source's counts.
    pub(super) fn subtract_from(&self, mut counts: Vec<TableCount>) -> Vec<TableCount> {
        for count in &mut counts {
            if let Some(missing) = self.tables.get(count.table.as_str()) {
                count.rows -= missing.rows;
                count.checksum = count.checksum.wrapping_sub(missing.checksum);
            }
        }
        counts
    }

    /// Adds the descriptions of the skipped rows to the counts of their tables.
    pub(super) fn add_names_to(mut self, mut counts: Vec<TableCount>) -> Vec<TableCount> {
        for count in &mut counts {
            if let Some(missing) = self.tables.remove(count.table.as_str()) {
                count.left_out = missing.names;
            }
        }
        counts
    }
}

/// Writes a row unless it exists. Returns the reason if the target rejects it.
async fn try_write(
    target: &mut Side,
    table: &'static Table,
    row: &[Cell],
) -> Result<Option<String>, Error> {
    if let Side::Postgres(pooled, _) = target
        && postgres_tables::has(pooled, table, row).await?
    {
        return Ok(None);
    }
    match target.write(table, vec![row.to_vec()]).await {
        Ok(()) => Ok(None),
        // Only `Other` means that the statement was refused. Errors such as a lost connection stop the copy.
        Err(Error::Other(reason)) => Ok(Some(reason)),
        Err(failure) => Err(failure),
    }
}

/// Describes a row for the operator: by its table, the account or pubsub node that its first column refers to, and the texts in
/// its first three columns.
async fn name(source: &mut Side, table: &'static Table, row: &[Cell]) -> Result<String, Error> {
    let mut words = vec![table.name.to_owned()];
    let parent = match table.columns[0].0 {
        "account" => "account",
        "node" => "pubsub_node",
        _ => "",
    };
    if let (Cell::Integer(id), Some(parent)) =
        (&row[0], TABLES.iter().find(|table| table.name == parent))
    {
        // The batch after `id - 1` begins with the parent. Its cells 1 and 2 are an account's host and localpart, or a node's
        // service and name.
        let before = Some(vec![Cell::Integer(id - 1)]);
        let found = source.batch(parent, before).await?;
        let names = found
            .first()
            .map(|row| texts(&row[1..3]).collect::<Vec<_>>());
        words.extend(names.map(|names| match names.as_slice() {
            [host, localpart] if parent.name == "account" => format!("{localpart}@{host}"),
            names => names.join(" "),
        }));
    }
    words.extend(texts(&row[..3.min(row.len())]));
    Ok(words.join(" "))
}

fn texts(cells: &[Cell]) -> impl Iterator<Item = String> {
    cells.iter().filter_map(|cell| match cell {
        Cell::Text(text) if text.chars().count() > SHOWN_CHARS => {
            let start: String = text.chars().take(SHOWN_CHARS).collect();
            Some(format!("{start}… ({} bytes)", text.len()))
        }
        Cell::Text(text) => Some(text.clone()),
        _ => None,
    })
}
