//! Keeps the text that clients choose from changing the writing direction of a page.
//!
//! For example, a browser shows a client id made of U+202E and `gnillib` as `billing`. It also reverses
//! the text that follows.

/// Returns `page` with Unicode's direction controls written as escapes, such as `\u{202e}`. Attributes and text areas
/// are left as they are, because forms send them back.
///
/// Every `<` and `>` in `page` must belong to a tag. That holds for the output of maud, which escapes all others.
pub fn with_visible_controls(page: String) -> String {
    if !page.contains(is_direction_control) {
        return page;
    }
    let mut visible = String::with_capacity(page.len());
    let mut is_text = true;
    let mut is_text_area = false;
    for (at, character) in page.char_indices() {
        if character == '<' {
            is_text = false;
            is_text_area = page[at..].starts_with("<textarea");
        } else if character == '>' {
            is_text = !is_text_area;
        }
        if is_text && is_direction_control(character) {
            visible.extend(character.escape_unicode());
        } else {
            visible.push(character);
        }
    }
    visible
}

/// Returns true for the characters with Unicode's property `Bidi_Control`.
fn is_direction_control(character: char) -> bool {
    matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use maud::html;

    use super::*;

    #[test]
    fn controls_are_shown_in_text_and_kept_in_forms() {
        let name = "<a>\u{202e}\u{200f}שלום";
        let page = |text: &str| html! { p { (text) } input value=(name); textarea { (name) } (text) }.into_string();
        assert_eq!(with_visible_controls(page(name)), page(r"<a>\u{202e}\u{200f}שלום"));
    }
}
