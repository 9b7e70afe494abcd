//! An HTTP request, and the decision on it.

use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::memory::check_growth;
use crate::routes::LEFT_OUT;
use crate::{Caller, Code, Error, Memo, Object, Record, Result, State, Subject};

/// Query parameters of Confluent's registry that we do not support. They are refused, because ignoring them would give
/// a wrong answer.
const UNSUPPORTED: [&str; 5] = ["findTags", "ruleType", "resourceType", "associationType", "lifecycle"];

const MAX_LIST_BYTES: usize = 32 << 20;
/// A list up to this size needs no memory reserved.
const SHORT_LIST_BYTES: usize = 1 << 20;
/// The maximum number of JSON values in a body. A schema counts as one string, and each of its references as four
/// values.
const MAX_BODY_VALUES: usize = 30_000;
/// The most memory that one value of a body takes, including the copies made when metadata and rules are merged.
const BODY_VALUE_BYTES: usize = 4 << 10;

/// A request to the REST API.
#[derive(Debug)]
pub struct Request {
    pub(crate) method: String,
    /// The decoded path, after any `/contexts/NAME`.
    pub(crate) path: Vec<String>,
    /// The context that the prefix `/contexts/NAME` names, if the path had one.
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

/// The working state of one decision on a request.
pub(crate) struct Turn<'a> {
    pub(crate) state: &'a State,
    pub(crate) request: &'a Request,
    pub(crate) caller: &'a dyn Caller,
    pub(crate) memo: &'a mut Memo,
    pub(crate) records: Vec<Record>,
    /// True if the decision must be quick, so that expensive checks are skipped. If the request is refused for that
    /// reason, it is decided again in full.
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
        // Refuse unsupported parameters only on these two routes. Serializers use the same parameters to ask for
        // associations, and continue only if that request gets a 404.
        if !matches!(request.path.first().map(String::as_str), Some("schemas" | "subjects")) {
            return Ok(request);
        }
        match UNSUPPORTED.into_iter().find(|name| request.parameter(name).is_some()) {
            Some(name) => Err(Error::unsupported(&format!("the parameter {name}"))),
            None if request.flag("aliases") => Err(Error::unsupported("the parameter aliases")),
            None => Ok(request),
        }
    }

    /// Returns true if the request asks for a schema by its id or guid, and no later state could answer with a
    /// different schema.
    fn names_one_schema(&self, state: &State) -> bool {
        let path = Vec::from_iter(self.path.iter().map(String::as_str));
        let id = match path[..] {
            ["schemas", "guids", _] => return true,
            ["schemas", "ids", id] | ["schemas", "ids", id, "schema"] => id.parse().ok(),
            _ => return false,
        };
        match self.parameter("subject").map(|name| self.subject(name)) {
            // A subject without a context is searched for in all contexts. Unless the subject itself has the id
            // already, a version that is added later could be a better match.
            Some(subject) if subject.is_in_default_context() => state.versions(&subject).any(|it| Some(it.id) == id),
            _ => true,
        }
    }

    /// Returns true if the request may get a successful answer from `state`, even if that state is out of date. For the
    /// requests that serializers wait for, a stale answer is better than none. `is_leaderless` is true if `_schemas`
    /// has no leader, in which case no other broker can accept changes either.
    pub fn may_be_stale(&self, state: &State, is_leaderless: bool) -> bool {
        let path = Vec::from_iter(self.path.iter().map(String::as_str));
        match (self.method.as_str(), &path[..]) {
            ("POST", ["subjects", ..]) | ("GET", ["subjects", _, "versions", _, ..] | ["subjects", _, "metadata"]) => {
                true
            }
            // If there is only the default context, an id always stands for the same schema.
            ("GET", ["schemas", "ids" | "guids", ..]) if is_leaderless || state.contexts.is_empty() => true,
            _ => self.names_one_schema(state),
        }
    }

    /// Returns true if the request reads a config or a mode. That takes one lookup, and the answer is small.
    pub fn reads_setting(&self) -> bool {
        self.method == "GET" && matches!(self.path.first().map(String::as_str), Some("config" | "mode"))
    }

    /// Returns the answer if it does not depend on the state. This includes requests for associations, which
    /// deserializers send before any other request.
    pub fn constant_answer(&self, caller: &dyn Caller) -> Option<Result<String>> {
        let path = Vec::from_iter(self.path.iter().map(String::as_str));
        let is_constant = match path[..] {
            ["schemas", "types"] | ["v1", ..] => true,
            [first, ..] => LEFT_OUT.contains(&first),
            [] => false,
        };
        is_constant.then(|| self.answer_at_once(&State::default(), caller))
    }

    /// Returns the schema that this request asks for, if `state` has it, no later state could give a different answer,
    /// and the answer is cheap to build.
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
    /// The request is refused. Nothing must be written then.
    pub fn decide(&self, state: &State, caller: &dyn Caller, memo: &mut Memo) -> Result<Decision> {
        let mut turn = Turn { state, request: self, caller, memo, records: Vec::new(), is_hurried: false };
        let (answer, mut records) = (turn.route()?, turn.records);
        let mut after = state.clone();
        for record in &records {
            after.replay(&record.key, record.value.as_deref(), 0);
        }
        check_growth(state, &after, &records, caller.max_state_bytes())?;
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
                // Reserve three times the limit: a growing string is copied into a buffer of twice its size, and both
                // exist during the copy.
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
