//! Random choices for the SQL grammar that are not steered by a covering array.

use stormglass_generators::grammar::{GrammarChoices, Production};
use stormglass_sim::draw::{Draw, RandomStream};

/// Chooses by weight alone.
pub struct FreeChoices<'r>(pub &'r mut RandomStream);

impl<'a> GrammarChoices<'a> for FreeChoices<'_> {
    fn alternative(&mut self, _: &'a str, all: &[Production<'a>]) -> Production<'a> {
        let tickets = all.iter().flat_map(|one| std::iter::repeat_n(*one, one.weight as usize));
        *pick(self.0, &Vec::from_iter(tickets))
    }

    fn parts(&mut self, text: &str) -> String {
        let mut text = text.replace("\n    ", " ");
        while let Some((before, rest)) = text.split_once("<<")
            && let Some((parts, after)) = rest.split_once(">>")
        {
            let part = *pick(self.0, &Vec::from_iter(parts.split('|')));
            text = format!("{before}{part}{after}");
        }
        text
    }
}

/// Chooses an item uniformly.
pub fn pick<'a, T>(random: &mut RandomStream, all: &'a [T]) -> &'a T {
    &all[random.below(all.len() as u64) as usize]
}

/// Returns the name in the first `{@name}` of a text.
pub fn first_input(text: &str) -> Option<&str> {
    let (_, rest) = text.split_once("{@")?;
    Some(rest.split_once('}')?.0)
}
