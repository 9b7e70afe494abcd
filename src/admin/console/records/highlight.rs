//! Colours the names and strings of JSON. It only adds tags, so the text stays exactly as it is.

use maud::Html;

/// Longer texts stay plain, because tags would multiply their size.
const MAX_BYTES: usize = 64 << 10;
/// A quotation mark in escaped text.
const QUOTE: &str = "&quot;";

/// Colours `markup` if it is nothing but the escaped text of a JSON object or array.
pub fn highlighted(markup: Html) -> Html {
    let escaped = markup.into_string();
    let mut rest = escaped.as_str();
    if rest.len() > MAX_BYTES || !rest.starts_with(['{', '[']) || rest.contains('<') {
        return Html::from_already_escaped(escaped);
    }
    let mut coloured = String::new();
    while let Some((before, after)) = rest.split_once(QUOTE) {
        let is_end =
            |(at, _): &(usize, &str)| after[..*at].bytes().rev().take_while(|it| *it == b'\\').count() % 2 == 0;
        let Some((end, _)) = after.match_indices(QUOTE).find(is_end) else { break };
        rest = &after[end + QUOTE.len()..];
        let class = if rest.starts_with(':') { "key" } else { "string" };
        coloured += &format!("{before}<span class=\"{class}\">{QUOTE}{}{QUOTE}</span>", &after[..end]);
    }
    Html::from_already_escaped(coloured + rest)
}

#[cfg(test)]
mod tests {
    use maud::html;

    use super::*;

    #[test]
    fn only_tags_are_added() {
        let plain = html! { (r#"{"a\"": "<b>\\", "n": 1.10, "open"#) };
        let coloured = highlighted(plain.clone()).into_string();
        assert!(coloured.contains(r#"<span class="string">&quot;&lt;b&gt;\\&quot;</span>"#), "{coloured}");
        assert_eq!(coloured.matches("class=\"key\"").count(), 2);
        let tags = ["<span class=\"key\">", "<span class=\"string\">", "</span>"];
        assert_eq!(tags.iter().fold(coloured, |text, tag| text.replace(tag, "")), plain.into_string());
    }
}
