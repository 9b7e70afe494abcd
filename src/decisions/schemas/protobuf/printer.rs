//! Prints a `.proto` file in the registry's layout.

use sorting::Order as _;

use super::lexer::escape;
use super::tree::{Enum, Field, File, MAX_FIELD_NUMBER, Message, Range, Reserved, Scope, Service, Setting, Value};
use crate::limits::check_size;
use crate::{MAX_TOTAL_BYTES, Result};

pub fn print(file: &File) -> Result<String> {
    let mut out = Printer::default();
    if let Some(syntax) = &file.syntax {
        out.put(&["syntax = ", &quoted(syntax.as_bytes()), ";\n"]);
    }
    if !file.package.is_empty() {
        out.put(&["package ", &file.package, ";\n"]);
    }
    out.section(&file.imports);
    for (is_public, keyword) in [(false, "import "), (true, "import public ")] {
        for import in file.imports.iter().filter(|import| import.is_public == is_public) {
            out.put(&[keyword, &quoted(import.path.as_bytes()), ";\n"]);
        }
    }
    out.options(&file.options);
    out.scope(&file.scope);
    for service in out.section(&file.services) {
        out.service(service);
    }
    check_size("the printed schema", out.text.len(), MAX_TOTAL_BYTES)?;
    Ok(out.text)
}

#[derive(Default)]
struct Printer {
    text: String,
    indent: usize,
}

impl Printer {
    /// Writes part of a line. Writes nothing once the text has exceeded the size limit.
    fn put(&mut self, pieces: &[&str]) {
        if self.text.len() > MAX_TOTAL_BYTES {
            return;
        }
        if self.text.ends_with('\n') && pieces != ["\n"] {
            self.text += &"  ".repeat(self.indent);
        }
        self.text.extend(pieces.iter().copied());
    }

    fn open(&mut self, pieces: &[&str]) {
        self.put(pieces);
        self.indent += 1;
    }

    fn close(&mut self, end: &str) {
        self.indent -= 1;
        self.put(&[end]);
    }

    /// Writes a line break if there are items, and returns the items. The break makes a blank line, except directly
    /// after a `{`.
    fn section<'a, T>(&mut self, items: &'a [T]) -> &'a [T] {
        if !items.is_empty() {
            self.put(&["\n"]);
        }
        items
    }

    fn end_item(&mut self, index: usize, count: usize) {
        self.put(&[if index + 1 < count { ",\n" } else { "\n" }]);
    }

    fn scope(&mut self, scope: &Scope) {
        let messages: Vec<_> = scope.messages.iter().filter(|message| !message.is_implied).collect();
        if !messages.is_empty() || !scope.enums.is_empty() {
            self.put(&["\n"]);
        }
        for message in messages {
            self.put(&["message ", &message.name]);
            self.body(message);
        }
        for enumeration in &scope.enums {
            self.enumeration(enumeration);
        }
        for extend in self.section(&scope.extends) {
            self.open(&["extend ", &extend.message.written, " {"]);
            self.fields(&extend.fields, scope);
            self.close("}\n");
        }
    }

    fn body(&mut self, message: &Message) {
        self.open(&[" {"]);
        self.reserved(&message.reserved, MAX_FIELD_NUMBER);
        self.options(&message.options);
        self.fields(&message.fields, &message.scope);
        for oneof in self.section(&message.oneofs) {
            self.open(&["oneof ", &oneof.name, " {"]);
            self.options(&oneof.options);
            self.fields(&oneof.fields, &message.scope);
            self.close("}\n");
        }
        for numbers in self.section(&message.extensions) {
            self.put(&["extensions ", &ranges(numbers, MAX_FIELD_NUMBER), ";\n"]);
        }
        self.scope(&message.scope);
        self.close("}\n");
    }

    fn reserved(&mut self, statements: &[Reserved], max: i32) {
        for reserved in self.section(statements) {
            let list = match reserved {
                Reserved::Numbers(numbers) => ranges(numbers, max),
                Reserved::Names(names) => {
                    names.iter().map(|name| quoted(name.as_bytes())).collect::<Vec<_>>().join(", ")
                }
            };
            self.put(&["reserved ", &list, ";\n"]);
        }
    }

    fn fields(&mut self, fields: &[Field], scope: &Scope) {
        for field in self.section(fields) {
            if let Some(label) = field.label {
                self.put(&[label.keyword(), " "]);
            }
            let group = field.group.map(|index| &scope.messages[index]);
            match (group, &field.map_key) {
                (Some(group), _) => self.put(&["group ", &group.name]),
                (_, Some(key)) => self.put(&["map<", &key.written, ", ", &field.of.written, "> ", &field.name]),
                _ => self.put(&[&field.of.written, " ", &field.name]),
            }
            self.assignment(field.number, &field.options);
            match group {
                Some(group) => self.body(group),
                None => self.put(&[";\n"]),
            }
        }
    }

    fn assignment(&mut self, number: i32, options: &[Setting]) {
        self.put(&[" = ", &number.to_string()]);
        if let [option] = options {
            self.put(&[" ["]);
            self.setting(option);
            self.put(&["]"]);
        } else if !options.is_empty() {
            let mut sorted: Vec<_> = options.iter().collect();
            sorted.order_by_key(|option| (option.path == ["json_name"], option.path == ["default"]));
            self.open(&[" [\n"]);
            for (index, option) in sorted.into_iter().enumerate() {
                self.setting(option);
                self.end_item(index, options.len());
            }
            self.close("]");
        }
    }

    fn enumeration(&mut self, enumeration: &Enum) {
        self.open(&["enum ", &enumeration.name, " {"]);
        self.reserved(&enumeration.reserved, i32::MAX);
        self.options(&enumeration.options);
        if enumeration.options.is_empty() {
            self.section(&enumeration.values);
        }
        for value in &enumeration.values {
            self.put(&[&value.name]);
            self.assignment(value.number, &value.options);
            self.put(&[";\n"]);
        }
        self.close("}\n");
    }

    fn service(&mut self, service: &Service) {
        self.open(&["service ", &service.name, " {"]);
        self.options(&service.options);
        for method in self.section(&service.methods) {
            self.put(&["rpc ", &method.name]);
            for (start, argument) in [(" (", &method.request), (" returns (", &method.response)] {
                self.put(&[start, if argument.is_stream { "stream " } else { "" }, &argument.of.written, ")"]);
            }
            if !method.options.is_empty() {
                self.open(&[" {"]);
                self.options(&method.options);
                self.close("}");
            }
            self.put(&[";\n"]);
        }
        self.close("}\n");
    }

    fn options(&mut self, options: &[Setting]) {
        for option in self.section(options) {
            self.put(&["option "]);
            self.setting(option);
            self.put(&[";\n"]);
        }
    }

    fn setting(&mut self, option: &Setting) {
        self.put(&[&option.path.join("."), " = "]);
        self.value(&option.value);
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Word(word) => self.put(&[word]),
            Value::Bytes(bytes) => self.put(&[&quoted(bytes)]),
            Value::List(items) => {
                self.open(&["[\n"]);
                for (index, item) in items.iter().enumerate() {
                    self.value(item);
                    self.end_item(index, items.len());
                }
                self.close("]");
            }
            Value::Message(members) => {
                self.open(&["{\n"]);
                for (index, (name, value)) in members.iter().enumerate() {
                    self.put(&[name, ": "]);
                    self.value(value);
                    self.end_item(index, members.len());
                }
                self.close("}");
            }
        }
    }
}

fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", escape(bytes))
}

fn ranges(ranges: &[Range], max: i32) -> String {
    let range = |&(first, last): &Range| match last {
        _ if last == first => first.to_string(),
        _ if last == max => format!("{first} to max"),
        _ => format!("{first} to {last}"),
    };
    ranges.iter().map(range).collect::<Vec<_>>().join(", ")
}
