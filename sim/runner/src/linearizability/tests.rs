//! Tests of the linearizability checker, including a comparison with a brute-force search.

use proptest::prelude::*;

use super::{Invocation, Linearizability, Model, Register, RegisterAccess, check};

/// A stack, with none of the optional methods. A call of 0 pops, and any other pushes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Stack(Vec<u64>);

impl Model for Stack {
    type Call = u64;
    type Reply = u64;

    fn apply(&mut self, call: &u64) -> u64 {
        if *call == 0 {
            return self.0.pop().unwrap_or(0);
        }
        self.0.push(*call);
        0
    }
}

/// Checks linearizability by its definition: tries every order.
fn has_order<S: Model>(state: &S, rest: &[Invocation<S>]) -> bool {
    let Some(first_reply) =
        rest.iter().filter_map(|invocation| Some(invocation.reply.as_ref()?.0)).min()
    else {
        return true;
    };
    (0..rest.len()).filter(|at| rest[*at].invoked <= first_reply).any(|at| {
        let (mut state, mut rest) = (state.clone(), rest.to_vec());
        let next = rest.remove(at);
        let reply = state.apply(&next.call);
        next.reply.is_none_or(|seen| seen.1 == reply) && has_order(&state, &rest)
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3_000))]

    #[test]
    fn the_search_agrees_with_the_definition(
        drawn in prop::collection::vec((0..10u64, 0..7u64, any::<bool>(), 0..3u64), 0..8),
    ) {
        let (mut on_register, mut on_stack) = (Vec::new(), Vec::new());
        for (invoked, length, is_write, value) in drawn {
            let end = (length < 5).then_some(invoked + length);
            let call = if is_write { RegisterAccess::Write(value) } else { RegisterAccess::Read };
            let reply = end.map(|at| (at, (!is_write).then_some(value)));
            on_register.push(Invocation { call, invoked, reply });
            let (call, reply) = if is_write { (value + 1, 0) } else { (0, value) };
            on_stack.push(Invocation { call, invoked, reply: end.map(|at| (at, reply)) });
        }
        let holds = check(&Register(0), &on_register) == Linearizability::Holds;
        prop_assert_eq!(holds, has_order(&Register(0), &on_register));
        let holds = check(&Stack::default(), &on_stack) == Linearizability::Holds;
        prop_assert_eq!(holds, has_order(&Stack::default(), &on_stack));
    }
}

#[test]
fn too_many_orders_are_undecided() {
    let mut history =
        Vec::from_iter((1..30).map(|call| Invocation { call, invoked: 0, reply: None }));
    history.push(Invocation { call: 0, invoked: 1, reply: Some((2, 99)) });
    assert_eq!(check(&Stack::default(), &history), Linearizability::Undecided);
}
