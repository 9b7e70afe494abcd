//! JAAS configurations (`JaasConfig`): the login modules in `sasl.jaas.config`.
//!
//! ```text
//! org.apache.kafka.common.security.plain.PlainLoginModule required username="broker" password="x" user_alice="y";
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::iter::Peekable;
use std::str::Chars;

/// A login module with its options (`AppConfigurationEntry`). `Debug` hides the options: they contain passwords.
#[derive(Clone, PartialEq, Eq)]
pub struct LoginModule {
    /// The name of its Java class.
    pub class: String,
    /// The options.
    pub options: BTreeMap<String, String>,
}

impl fmt::Debug for LoginModule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LoginModule({}, options [hidden])", self.class)
    }
}

/// Why a JAAS configuration is invalid. Unlike Kafka's messages, these do not quote the offending word, because it may
/// be part of a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JaasError {
    /// There is no login module.
    #[error("Login module not specified in JAAS config")]
    Empty,
    /// There are several login modules.
    #[error("JAAS config property contains {0} login modules, should be 1 module")]
    Several(usize),
    /// The control flag, such as `required`, is missing or unknown.
    #[error("Invalid login module control flag (hidden) in JAAS config")]
    ControlFlag,
    /// An option has no value.
    #[error("Value not specified for key (hidden) in JAAS config")]
    NoValue,
    /// A section of a file has no name or no braces.
    #[error("a section of a JAAS file must have a name and braces")]
    Section,
    /// A file has two sections with this name.
    #[error("the section {0} occurs twice")]
    DuplicateSection(String),
    /// The semicolon at the end is missing.
    #[error("JAAS config entry not terminated by semi-colon")]
    NotTerminated,
}

/// Parses a JAAS file, and returns the login modules of each section (`LoginContext`).
///
/// ```text
/// KafkaServer {
///     org.apache.kafka.common.security.scram.ScramLoginModule required;
/// };
/// ```
///
/// # Errors
/// The syntax is invalid.
pub fn parse_file(text: &str) -> Result<BTreeMap<String, Vec<LoginModule>>, JaasError> {
    let mut tokens = Tokens(text.chars().peekable());
    let mut sections = BTreeMap::new();
    while let Some(name) = tokens.next() {
        let (Token::Word(name), Some(Token::Symbol('{'))) = (name, tokens.next()) else {
            return Err(JaasError::Section);
        };
        let mut modules = Vec::new();
        loop {
            match tokens.next() {
                Some(Token::Symbol('}')) => break,
                Some(class) => modules.push(module(class, &mut tokens)?),
                None => return Err(JaasError::NotTerminated),
            }
        }
        if !matches!(tokens.next(), Some(Token::Symbol(';'))) {
            return Err(JaasError::NotTerminated);
        }
        if sections.insert(name.clone(), modules).is_some() {
            return Err(JaasError::DuplicateSection(name));
        }
    }
    Ok(sections)
}

impl fmt::Display for LoginModule {
    /// Writes the module as in `sasl.jaas.config`, passwords included.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let escape =
            |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r");
        write!(f, "{} required", self.class)?;
        for (key, value) in &self.options {
            write!(f, " \"{}\"=\"{}\"", escape(key), escape(value))?;
        }
        f.write_str(";")
    }
}

/// Parses a configuration with one login module.
///
/// # Errors
/// The syntax is invalid, or there is not exactly one module.
pub fn parse(text: &str) -> Result<LoginModule, JaasError> {
    let mut tokens = Tokens(text.chars().peekable());
    let mut modules = Vec::new();
    while let Some(class) = tokens.next() {
        modules.push(module(class, &mut tokens)?);
    }
    match modules.len() {
        0 => Err(JaasError::Empty),
        1 => modules.pop().ok_or(JaasError::Empty),
        count => Err(JaasError::Several(count)),
    }
}

fn module(class: Token, tokens: &mut Tokens<'_>) -> Result<LoginModule, JaasError> {
    let Token::Word(class) = class else { return Err(JaasError::Empty) };
    let flag = match tokens.next() {
        Some(Token::Word(flag)) => flag,
        _ => String::new(),
    };
    if !["required", "requisite", "sufficient", "optional"].iter().any(|known| flag.eq_ignore_ascii_case(known)) {
        return Err(JaasError::ControlFlag);
    }
    let mut options = BTreeMap::new();
    loop {
        let key = match tokens.next() {
            Some(Token::Symbol(';')) => return Ok(LoginModule { class, options }),
            Some(Token::Word(key)) => key,
            Some(Token::Symbol(_)) => return Err(JaasError::NoValue),
            None => return Err(JaasError::NotTerminated),
        };
        match (tokens.next(), tokens.next()) {
            (Some(Token::Symbol('=')), Some(Token::Word(value))) => _ = options.insert(key, value),
            _ => return Err(JaasError::NoValue),
        }
    }
}

enum Token {
    /// A word, or a string in quotes.
    Word(String),
    Symbol(char),
}

/// Splits a configuration into tokens, like the `StreamTokenizer` in Kafka's `JaasConfig`. Unlike in Kafka, unquoted
/// numbers count as words.
struct Tokens<'a>(Peekable<Chars<'a>>);

impl Iterator for Tokens<'_> {
    type Item = Token;

    fn next(&mut self) -> Option<Token> {
        let is_word_char =
            |c: &char| c.is_ascii_alphanumeric() || *c >= '\u{a0}' || ['.', '-', '_', '$', '*'].contains(c);
        loop {
            let first = self.0.next()?;
            match first {
                c if c <= ' ' => {}
                '/' => self.skip_comment(),
                '"' | '\'' => return Some(Token::Word(self.quoted(first))),
                c if is_word_char(&c) => {
                    let mut word = String::from(c);
                    while let Some(c) = self.0.next_if(is_word_char) {
                        word.push(c);
                    }
                    return Some(Token::Word(word));
                }
                c => return Some(Token::Symbol(c)),
            }
        }
    }
}

impl Tokens<'_> {
    /// Skips `/* ... */`, or the rest of the line.
    fn skip_comment(&mut self) {
        let is_block = self.0.next_if_eq(&'*').is_some();
        let mut previous = ' ';
        for c in self.0.by_ref() {
            if if is_block { previous == '*' && c == '/' } else { c == '\n' || c == '\r' } {
                return;
            }
            previous = c;
        }
    }

    fn quoted(&mut self, quote: char) -> String {
        let mut text = String::new();
        while let Some(c) = self.0.next_if(|c| !['\n', '\r'].contains(c)) {
            match c {
                c if c == quote => break,
                '\\' => text.extend(self.escaped()),
                c => text.push(c),
            }
        }
        text
    }

    /// Reads what follows a backslash: a letter as in C, or an octal number up to 377.
    fn escaped(&mut self) -> Option<char> {
        Some(match self.0.next()? {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            first @ '0'..='7' => {
                let more = std::iter::from_fn(|| self.0.next_if(|c| c.is_digit(8)));
                let digits: String = std::iter::once(first).chain(more.take(if first < '4' { 2 } else { 1 })).collect();
                u8::from_str_radix(&digits, 8).ok()?.into()
            }
            c => c,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_module_is_parsed_with_its_options() {
        let text =
            "a.b.Plain$Module /* a comment */ Required\n  username=\"admin\"\n  user_a-b='it\\'s \"x\"' // end\n n=1 ;";
        let module = parse(text).unwrap();
        assert_eq!(module.class, "a.b.Plain$Module");
        let options: Vec<_> = module.options.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        assert_eq!(options, [("n", "1"), ("user_a-b", "it's \"x\""), ("username", "admin")]);
        assert_eq!(format!("{module:?}"), "LoginModule(a.b.Plain$Module, options [hidden])");
    }

    #[test]
    fn a_file_is_parsed_into_sections() {
        let text = "// of the brokers\nKafkaServer {\n  A required x=\"a\\\\b\\\"c\";\n  B required;\n};\nClient { };";
        let sections = parse_file(text).unwrap();
        let modules = &sections["KafkaServer"];
        assert_eq!((sections.len(), modules.len()), (2, 2));
        assert_eq!(parse(&modules[0].to_string()).as_ref(), Ok(&modules[0]));
        for text in ["KafkaServer", "KafkaServer { A required; }", "KafkaServer { A required;", "{ };"] {
            assert!(parse_file(text).is_err(), "{text}");
        }
    }

    #[test]
    fn escapes_mean_what_they_mean_in_java() {
        let module = parse(r#"A required p="\101\60x\477\a\b\f\v\n\r\q" principal=*;"#).unwrap();
        assert_eq!(module.options["p"], "A0x'7\x07\x08\x0c\x0b\n\rq");
        assert_eq!(module.options["principal"], "*");
        assert_eq!(parse(&module.to_string()), Ok(module));
    }

    #[test]
    fn a_section_may_occur_only_once() {
        let error = parse_file("A { B required; }; A { C required; };").unwrap_err();
        assert!(error.to_string().contains("section A"), "{error}");
    }

    #[test]
    fn invalid_configurations_are_rejected() {
        for (text, error) in [
            ("", JaasError::Empty),
            ("A", JaasError::ControlFlag),
            ("A perhaps;", JaasError::ControlFlag),
            ("A required a=b", JaasError::NotTerminated),
            ("A required a;", JaasError::NoValue),
            ("A required; B required;", JaasError::Several(2)),
        ] {
            assert_eq!(parse(text), Err(error), "{text}");
        }
    }

    #[test]
    fn a_no_break_space_is_part_of_a_word() {
        let module = parse("A required user_admin\u{a0}=a€;").unwrap();
        assert_eq!(module.options, BTreeMap::from([("user_admin\u{a0}".to_owned(), "a€".to_owned())]));
    }
}
