//! Reads the fields of forms. A field takes what the pages print, and an error names the field by its label.

use std::str::FromStr;

use maud::Html;
use tools::queries::plain_number;
use web::Request;

use crate::layout::forms;

/// A text field.
#[derive(Clone, Copy)]
pub struct Field {
    pub name: &'static str,
    pub label: &'static str,
    /// An example, or what an empty field means, such as `all`.
    pub placeholder: &'static str,
}

impl Field {
    pub const fn new(name: &'static str, label: &'static str, placeholder: &'static str) -> Self {
        Self { name, label, placeholder }
    }

    pub fn render(self, request: &Request) -> Html {
        forms::field(request, self.name, self.label, self.placeholder)
    }

    /// Returns true if the request has the field, even if it is empty. The user has then sent the form.
    pub fn is_sent(self, request: &Request) -> bool {
        request.parameters.iter().any(|(name, _)| name == self.name)
    }

    /// Returns the text without white space around it, unless nothing is left.
    pub fn text(self, request: &Request) -> Option<&str> {
        request.parameter(self.name).map(str::trim).filter(|text| !text.is_empty())
    }

    /// Returns the text of a field that is no name. The user may type the placeholder, such as `all`, for no value.
    pub fn value(self, request: &Request) -> Option<&str> {
        self.text(request).filter(|text| *text != self.placeholder)
    }

    /// Returns the error for a field that must not be empty.
    pub fn missing(self) -> String {
        format!("Fill in “{}”.", self.label)
    }

    /// Returns a whole number, such as `1,234`.
    pub fn number<T: FromStr>(self, request: &Request) -> Result<Option<T>, String> {
        let Some(text) = self.value(request) else { return Ok(None) };
        let invalid = || format!("“{}” must be a whole number in the valid range, and not “{text}”.", self.label);
        plain_number(text).parse().map(Some).map_err(|_| invalid())
    }

    /// Returns numbers that are separated by commas or spaces, as a list with commas.
    pub fn numbers(self, request: &Request) -> Result<Option<String>, String> {
        let Some(text) = self.value(request) else { return Ok(None) };
        let numbers = Vec::from_iter(text.split([',', ' ']).filter(|number| !number.is_empty()));
        if numbers.is_empty() || numbers.iter().any(|number| number.parse::<i32>().is_err()) {
            return Err(format!("“{}” must be numbers such as 1, 2, 3, and not “{text}”.", self.label));
        }
        Ok(Some(numbers.join(",")))
    }
}
