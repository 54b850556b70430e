//! Turns errors and panics of the decoding libraries into messages that name the position in the
//! file.

pub(crate) type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// Runs a decoder, which keeps a description of its position in the file up to date. A panic in a
/// library becomes an error.
pub(crate) fn guarded<T>(decode: impl FnOnce(&mut String) -> Fallible<T>) -> Result<T, String> {
    let mut place = String::new();
    let why = match stormglass_runner::panics::catch(|| decode(&mut place)) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(error)) => error.to_string().replace("Parquet error: ", ""),
        Err((message, _)) => format!("it cannot be decoded: {message}"),
    };
    // Some errors of the libraries quote whole values, or go on with advice for programmers.
    let why = why.split(". ").next().unwrap_or_default();
    Err(format!("{place}: {:.200}", why.replace(char::is_control, " ")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_panic_is_an_error_with_its_place() {
        let result = super::guarded::<()>(|place| {
            *place = "page 2".into();
            panic!("too short")
        });
        assert_eq!(result.unwrap_err(), "page 2: it cannot be decoded: too short");
    }
}
