//! Delta debugging: reduces a list to a minimal sublist that still fails.
//!
//! This is Zeller's `ddmin`. It tests chunks of the list and their complements, with ever smaller
//! chunks, until no single element can be removed. The result is 1-minimal, but not always the
//! shortest failing sublist.

/// Shrinks `items`. `first_failing` receives candidate lists and returns the index of the first
/// that fails. Once its budget is exhausted it may return `None`, which leaves the list unchanged.
pub fn ddmin<T: Clone>(
    mut items: Vec<T>,
    first_failing: &mut dyn FnMut(&[Vec<T>]) -> Option<usize>,
) -> Vec<T> {
    if items.is_empty() || first_failing(&[Vec::new()]).is_some() {
        return Vec::new();
    }
    let mut parts = 2;
    while items.len() >= 2 {
        let chunks: Vec<Vec<T>> = split(&items, parts);
        let complement = |removed: usize| -> Vec<T> {
            let remaining = chunks.iter().enumerate().filter(|(at, _)| *at != removed);
            remaining.flat_map(|(_, chunk)| chunk.clone()).collect()
        };
        let mut lists = chunks.clone();
        // With two chunks, each is the complement of the other.
        if parts > 2 {
            lists.extend((0..chunks.len()).map(complement));
        }
        match first_failing(&lists) {
            Some(at) if at < chunks.len() => (items, parts) = (lists.swap_remove(at), 2),
            Some(at) => (items, parts) = (lists.swap_remove(at), (parts - 1).max(2)),
            None if parts >= items.len() => break,
            None => parts = (2 * parts).min(items.len()),
        }
        parts = parts.min(items.len().max(2));
    }
    items
}

/// Splits `items` into `parts` consecutive chunks of nearly equal length.
fn split<T: Clone>(items: &[T], parts: usize) -> Vec<Vec<T>> {
    let end = |part: usize| items.len() * part / parts;
    (0..parts).map(|part| items[end(part)..end(part + 1)].to_vec()).collect()
}
