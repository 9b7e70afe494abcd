//! An HTTP request, and the decision on it.

use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::memory::check_growth;
use crate::routes::LEFT_OUT;
use crate::{Caller, Code, Error, Memo, Object, Record, Result, State, Subject};

/// Query parameters of Confluent's registry that would change an answer, and are left out.
const UNSUPPORTED: [&str; 5] = ["findTags", "ruleType", "resourceType", "associationType", "lifecycle"];

const MAX_LIST_BYTES: usize = 32 << 20;
/// A list up to this size needs no memory reserved.
const SHORT_LIST_BYTES: usize = 1 << 20;
/// The number of values in a body. A schema is one string, and each of its references has four values.
const MAX_BODY_VALUES: usize = 30_000;
/// The most that a value of a body takes, with the copies that merging metadata and rules makes.
const BODY_VALUE_BYTES: usize = 4 << 10;

/// A request to the REST API.
#[derive(Debug)]
pub struct Request {
    pub(crate) method: String,
    /// The decoded path, after any `/contexts/NAME`.
    pub(crate) path: Vec<String>,
    /// That context.
    pub(crate) context: Option<Subject>,
    parameters: Vec<(String, String)>,
    body: Vec<u8>,
}

/// What to do about a request that succeeds.
#[derive(Debug)]
pub struct Decision {
    /// The records that must be committed before the answer is sent.
    pub records: Vec<Record>,
    /// The body of the answer.
    pub answer: String,
}

/// One decision in the making.
pub(crate) struct Turn<'a> {
    pub(crate) state: &'a State,
    pub(crate) request: &'a Request,
    pub(crate) caller: &'a dyn Caller,
    pub(crate) memo: &'a mut Memo,
    pub(crate) records: Vec<Record>,
    /// True if the decision must be quick, and a refusal is decided on again.
    pub(crate) is_hurried: bool,
}

impl Request {
    /// Reads the path and the query in `target`. The body is read by [`Self::decide`].
    ///
    /// # Errors
    /// The path is not UTF-8, or a parameter is not supported.
    pub fn parse(method: &str, target: &str, body: &[u8]) -> Result<Self> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let segments = path.trim_start_matches('/').split_terminator('/');
        let path: Result<Vec<String>, _> =
            segments.map(|it| percent_decode_str(it).decode_utf8().map(Into::into)).collect();
        let mut path = path.map_err(|_| Code::BadRequest.with("the path is not UTF-8"))?;
        let mut context = None;
        if path.len() > 2 && path[0] == "contexts" {
            context = Some(Subject::of_context(&path[1]));
            path.drain(..2);
        }
        let parameters = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        let request = Self { method: method.to_owned(), path, context, parameters, body: body.to_vec() };
        // Serializers ask for associations with these parameters, and go on only after a 404.
        if !matches!(request.path.first().map(String::as_str), Some("schemas" | "subjects")) {
            return Ok(request);
        }
        match UNSUPPORTED.into_iter().find(|name| request.parameter(name).is_some()) {
            Some(name) => Err(Error::unsupported(&format!("the parameter {name}"))),
            None if request.flag("aliases") => Err(Error::unsupported("the parameter aliases")),
            None => Ok(request),
        }
    }

    /// Returns true if this asks for the schema of an id or a guid, and no later state can find another one for it.
    fn names_one_schema(&self, state: &State) -> bool {
        let path = Vec::from_iter(self.path.iter().map(String::as_str));
        let id = match path[..] {
            ["schemas", "guids", _] => return true,
            ["schemas", "ids", id] | ["schemas", "ids", id, "schema"] => id.parse().ok(),
            _ => return false,
        };
        match self.parameter("subject").map(|name| self.subject(name)) {
            // An unqualified subject is searched in all contexts, where a later version may be the better match.
            Some(subject) if subject.is_in_default_context() => state.versions(&subject).any(|it| Some(it.id) == id),
            _ => true,
        }
    }

    /// Returns true if a success from `state` is better than none, even if it is behind: serializers wait for these.
    /// `is_leaderless` says that the topic has no leader, so that no other broker takes changes either.
    pub fn may_be_stale(&self, state: &State, is_leaderless: bool) -> bool {
        let path = Vec::from_iter(self.path.iter().map(String::as_str));
        match (self.method.as_str(), &path[..]) {
            ("POST", ["subjects", ..]) | ("GET", ["subjects", _, "versions", _, ..] | ["subjects", _, "metadata"]) => {
                true
            }
            // Without other contexts, an id has one schema.
            ("GET", ["schemas", "ids" | "guids", ..]) if is_leaderless || state.contexts.is_empty() => true,
            _ => self.names_one_schema(state),
        }
    }

    /// Returns the answer if it is the same in every state. Deserializers ask for associations before anything else.
    pub fn constant_answer(&self, caller: &dyn Caller) -> Option<Result<String>> {
        let path = Vec::from_iter(self.path.iter().map(String::as_str));
        let is_constant = match path[..] {
            ["schemas", "types"] | ["v1", ..] => true,
            [first, ..] => LEFT_OUT.contains(&first),
            [] => false,
        };
        is_constant.then(|| self.answer_at_once(&State::default(), caller))
    }

    /// Returns the schema that `state` has for this request, if that is also the one of all later states and costs
    /// little.
    pub fn settled_answer(&self, state: &State, caller: &dyn Caller) -> Option<String> {
        if !self.names_one_schema(state) || self.parameter("format").is_some() || self.flag("fetchMaxId") {
            return None;
        }
        self.answer_at_once(state, caller).ok()
    }

    fn answer_at_once(&self, state: &State, caller: &dyn Caller) -> Result<String> {
        Turn { state, request: self, caller, memo: &mut Memo::default(), records: Vec::new(), is_hurried: true }.route()
    }

    /// Decides on the request. Pass the same `memo` to decide again on a later state, so that schemas are not parsed
    /// and compared anew.
    ///
    /// # Errors
    /// The request is refused, and nothing is to be written.
    pub fn decide(&self, state: &State, caller: &dyn Caller, memo: &mut Memo) -> Result<Decision> {
        let mut turn = Turn { state, request: self, caller, memo, records: Vec::new(), is_hurried: false };
        let (answer, mut records) = (turn.route()?, turn.records);
        let mut after = state.clone();
        for record in &records {
            after.replay(&record.key, record.value.as_deref(), 0);
        }
        check_growth(state, &after, &records)?;
        if records.iter().any(|record| record.value.is_none()) {
            records.extend(after.upkeep());
        }
        Ok(Decision { records, answer })
    }

    pub(crate) fn subject(&self, text: &str) -> Subject {
        self.context.clone().unwrap_or_default().sibling(text)
    }

    pub(crate) fn parameters(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.parameters.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn parameter(&self, name: &'static str) -> Option<&str> {
        self.parameters(name).find(|value| !value.is_empty())
    }

    pub(crate) fn flag(&self, name: &'static str) -> bool {
        self.parameter(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }
}

impl Turn<'_> {
    /// Returns the part of a list that `offset` and `limit` select.
    pub(crate) fn page<T>(&self, items: impl IntoIterator<Item = T>, show: impl Fn(T) -> Value) -> Result<String> {
        let number = |name| match self.request.parameter(name).map(str::parse::<i64>) {
            None => Ok(None),
            Some(Ok(number)) => Ok(usize::try_from(number).ok().filter(|number| *number > 0)),
            Some(Err(_)) => Err(Code::BadRequest.with(format!("{name} must be a number"))),
        };
        let page = items.into_iter().skip(number("offset")?.unwrap_or(0)).take(number("limit")?.unwrap_or(usize::MAX));
        let mut list = String::from("[");
        for item in page {
            list += if list.len() > 1 { "," } else { "" };
            list += &show(item).to_string();
            if list.len() > MAX_LIST_BYTES {
                return Err(
                    Code::TooLarge.with(format!("the list exceeds {MAX_LIST_BYTES} bytes; use offset and limit"))
                );
            }
            if list.len() > SHORT_LIST_BYTES {
                // A string that grows is copied to one of twice its size.
                self.reserve(3 * MAX_LIST_BYTES)?;
            }
        }
        list.push(']');
        list.shrink_to_fit();
        Ok(list)
    }

    pub(crate) fn body(&self) -> Result<Object> {
        let body = &self.request.body;
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        if body.trim_ascii().is_empty() {
            return Err(Code::Unprocessable.with("the request needs a JSON object as its body"));
        }
        let values = outside_strings(body).filter(|byte| matches!(byte, b'{' | b'[' | b',')).count();
        if values > MAX_BODY_VALUES {
            return Err(Code::TooLarge.with(format!("the body may have {MAX_BODY_VALUES} JSON values")));
        }
        self.reserve(4 * body.len() + values * BODY_VALUE_BYTES)?;
        serde_json::from_slice(body)
            .map_err(|error| Code::BadRequest.with(format!("the body is no JSON object: {error}")))
    }
}

/// Returns the bytes of JSON that are not part of a string.
pub(crate) fn outside_strings(json: &[u8]) -> impl Iterator<Item = u8> {
    let mut is_in_string = false;
    let mut is_escaped = false;
    json.iter().copied().filter(move |byte| {
        if is_escaped {
            is_escaped = false;
        } else if *byte == b'"' {
            is_in_string = !is_in_string;
        } else if is_in_string {
            is_escaped = *byte == b'\\';
        } else {
            return true;
        }
        false
    })
}
