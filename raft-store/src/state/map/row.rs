//! A list of nodes sorted by their lower key bounds (*borders*). The map has three levels: it consists of branches, a branch of
//! chunks, and a chunk of records. A `Row` holds the branches of a map, or the chunks of a branch.
//!
//! To find the node for a key without comparing whole borders, the row keeps a *head* for each: the eight bytes that follow the
//! prefix which all borders share, as a number. If that prefix is `user/`, the head of the border `user/anna` is made from
//! `anna`. A search compares heads first, and compares whole borders only where the heads are equal.
//!
//! The first child also holds all keys below its border, so that border never decides a search. It is left out of the shared
//! prefix, and its head is 0.

use super::border::Border;
use super::chunk::insert_at;
use std::ops::Deref;
use std::sync::Arc;

/// A node and its lower key bound. The first child of a row also holds all lower keys.
#[derive(Clone)]
pub(super) struct Child<T> {
    pub(super) from: Border,
    pub(super) node: Arc<T>,
}

/// Dereferences to a slice of children. Modify it only through its methods, which keep `heads` up to date.
#[derive(Clone)]
pub(super) struct Row<T> {
    pub(super) children: Vec<Child<T>>,
    /// The head of each child, in the same order.
    pub(super) heads: Vec<u64>,
    /// The length of the prefix shared by all borders except the first.
    common: usize,
}

/// The first eight bytes, padded with zeros, as a number. If two such numbers differ, they are ordered like the bytes.
fn head(bytes: &[u8]) -> u64 {
    let mut whole = [0; 8];
    let length = bytes.len().min(8);
    whole[..length].copy_from_slice(&bytes[..length]);
    u64::from_be_bytes(whole)
}

impl<T> Default for Row<T> {
    fn default() -> Self {
        Self::of(Vec::new())
    }
}

impl<T> Deref for Row<T> {
    type Target = [Child<T>];

    fn deref(&self) -> &[Child<T>] {
        &self.children
    }
}

impl<T> Row<T> {
    pub(super) fn of(children: Vec<Child<T>>) -> Self {
        let mut row = Self {
            children,
            heads: Vec::new(),
            common: 0,
        };
        row.rebuild_heads();
        row
    }

    fn rebuild_heads(&mut self) {
        let borders = self.children.iter().map(|child| child.from.as_bytes());
        let mut borders = borders.skip(1);
        // The borders are sorted, so a prefix that the lowest and the highest share is shared by all.
        let first = borders.clone().next().unwrap_or_default();
        let last = borders.clone().next_back().unwrap_or_default();
        let common = first.iter().zip(last).take_while(|(f, l)| f == l).count();
        self.common = common;
        self.heads.clear();
        self.heads.reserve_exact(self.children.len());
        self.heads.extend(self.children.first().map(|_| 0));
        self.heads
            .extend(borders.by_ref().map(|border| head(&border[common..])));
    }

    /// The index of the child whose range contains `key`.
    pub(super) fn index_for(&self, key: &[u8]) -> usize {
        let Some(second) = self.children.get(1) else {
            return 0;
        };
        let common = &second.from.as_bytes()[..self.common];
        // `begin..end` are the children whose borders must be compared with the key: those with the same head as the key, or all
        // if the key lacks the shared prefix. The borders before them are below the key, and those after them are above it.
        let (begin, end) = match key.strip_prefix(common) {
            Some(rest) => {
                let head = head(rest);
                let begin = self.heads.partition_point(|other| *other < head);
                let same = self.heads[begin..].iter();
                (
                    begin,
                    begin + same.take_while(|other| **other == head).count(),
                )
            }
            None => (0, self.children.len()),
        };
        let undecided = &self.children[begin..end];
        let below = undecided.partition_point(|child| child.from.as_bytes() <= key);
        // The key belongs to the last child whose border is not above it, or to the first child if there is none.
        (begin + below).saturating_sub(1)
    }

    pub(super) fn insert(&mut self, at: usize, child: Child<T>) {
        insert_at(&mut self.children, at, child);
        self.rebuild_heads();
    }

    pub(super) fn remove(&mut self, at: usize) -> Child<T> {
        let child = self.children.remove(at);
        self.rebuild_heads();
        child
    }

    /// Removes and returns the children from `at` on.
    pub(super) fn split_off(&mut self, at: usize) -> Self {
        let upper = self.children.split_off(at);
        self.rebuild_heads();
        Self::of(upper)
    }

    /// Appends the children of the next row, whose border is `from`.
    pub(super) fn join(&mut self, other: &Self, from: Border) {
        let seam = self.children.len();
        self.children.extend(other.iter().map(|child| Child {
            from: child.from.clone(),
            node: child.node.clone(),
        }));
        // A row's first child also holds keys below its own border, so after the merge it needs the row's border.
        self.children[seam].from = from;
        self.rebuild_heads();
    }
}

impl<T: Clone> Row<T> {
    /// Returns a node for writing, and copies it first if a clone of the map shares it.
    pub(super) fn node_mut(&mut self, at: usize) -> &mut T {
        Arc::make_mut(&mut self.children[at].node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::test_random::Random;

    #[test]
    fn index_for_agrees_with_a_binary_search() {
        let mut random = Random::new(8);
        for _ in 0..400 {
            let beginning = vec![b'b'; random.below(3) as usize];
            let count = 1 + random.below(30);
            let word = |random: &mut Random| {
                let length = random.below(13);
                let letters = (0..length).map(|_| [0, b'a', b'b', 255][random.below(4) as usize]);
                let word: Vec<u8> = letters.collect();
                [&beginning[..], &word].concat()
            };
            let mut words: Vec<_> = (0..count).map(|_| word(&mut random)).collect();
            words.sort();
            words.dedup();
            let child = |word: &Vec<u8>| Child {
                from: Border::Long(word.clone().into()),
                node: Arc::new(()),
            };
            let row = Row::of(words.iter().map(child).collect());
            for _ in 0..60 {
                let mut key = word(&mut random);
                key.drain(..(random.below(2) as usize).min(key.len()));
                let plain = words.partition_point(|word| *word <= key).saturating_sub(1);
                assert_eq!(row.index_for(&key), plain, "{key:?} in {words:?}");
            }
        }
    }
}
