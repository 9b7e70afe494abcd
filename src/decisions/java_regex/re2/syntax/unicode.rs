//! Unicode's categories, scripts and letter cases. We accept the same names as RE2/J 1.8, but our Unicode tables are
//! newer.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange};

use super::class::of;
use super::{Alphabet, MAX_CLASS_WORK, ParseResult, Parser, errors};
use crate::class::parse;

const CATEGORIES: &str =
    "Any Cc Cf Co L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So Z Zs";

const SCRIPTS: &str = "\
    Arabic Armenian Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid Canadian_Aboriginal \
    Carian Cham Cherokee Common Coptic Cuneiform Cypriot Cyrillic Deseret Devanagari Egyptian_Hieroglyphs Ethiopic \
    Georgian Glagolitic Gothic Greek Gujarati Gurmukhi Han Hangul Hanunoo Hebrew Hiragana Imperial_Aramaic Inherited \
    Inscriptional_Pahlavi Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kayah_Li Kharoshthi Khmer Lao \
    Latin Lepcha Limbu Linear_B Lisu Lycian Lydian Malayalam Mandaic Meetei_Mayek Mongolian Myanmar New_Tai_Lue Nko \
    Ogham Ol_Chiki Old_Italic Old_Persian Old_South_Arabian Old_Turkic Oriya Osmanya Phags_Pa Phoenician Rejang \
    Runic Samaritan Saurashtra Shavian Sinhala Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham \
    Tai_Viet Tamil Telugu Thaana Thai Tibetan Tifinagh Ugaritic Vai Yi";

static NAMED: LazyLock<BTreeMap<&str, ClassUnicode>> = LazyLock::new(|| {
    let mut named =
        BTreeMap::from([("Cs", of(&[])), ("Zl", of(&["\u{2028}\u{2028}"])), ("Zp", of(&["\u{2029}\u{2029}"]))]);
    // In RE2/J, unassigned code points are in no category.
    named.extend(parse(r"[\pC--\p{Cn}]").map(|class| ("C", class)));
    for (property, names) in [("gc", CATEGORIES), ("sc", SCRIPTS)] {
        for name in names.split(' ') {
            named.extend(parse(&format!(r"\p{{{property}={name}}}")).map(|class| (name, class)));
        }
    }
    named
});

/// The characters that have another case.
static CASED: LazyLock<ClassUnicode> =
    LazyLock::new(|| parse(r"\p{Changes_When_Casemapped}").unwrap_or_else(ClassUnicode::empty));

impl Parser<'_> {
    /// Returns the characters of a category or a script.
    pub(super) fn named_class(&mut self, name: &str) -> ParseResult<ClassUnicode> {
        let whole = NAMED.get(name).ok_or(errors::CHAR_RANGE)?;
        let mut class = of(&[if self.alphabet == Alphabet::Ascii { "\0\x7f" } else { "\0\u{10ffff}" }]);
        class.intersect(whole);
        self.count_work(class.ranges().len())?;
        // RE2/J has no case folding table for `Ll`, so do not fold that category here either.
        if name == "Ll" { Ok(class) } else { self.folded(class) }
    }

    /// If matching ignores case, extends `class` with the upper-case and lower-case forms of its letters.
    pub(super) fn folded(&mut self, mut class: ClassUnicode) -> ParseResult<ClassUnicode> {
        if !self.flags.fold {
            return Ok(class);
        }
        // Case folding visits every character of a range. To save time, fold only those for which it matters.
        let mut letters = class.clone();
        match self.alphabet {
            // The long s folds to `s`, and the Kelvin sign to `k`.
            Alphabet::Ascii => letters.intersect(&of(&["AZ", "az", "\u{17f}\u{17f}", "\u{212a}\u{212a}"])),
            Alphabet::Unicode => letters.intersect(&CASED),
        }
        self.count_work(letters.iter().map(ClassUnicodeRange::len).sum())?;
        // Ignore the result: folding cannot fail, because the Unicode case tables are compiled in.
        let _ = letters.try_case_fold_simple();
        class.union(&letters);
        Ok(class)
    }

    fn count_work(&mut self, work: usize) -> ParseResult<()> {
        self.class_work += work;
        if self.alphabet == Alphabet::Unicode && self.class_work > MAX_CLASS_WORK { Err(errors::SIZE) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_has_a_table() {
        for name in CATEGORIES.split(' ').chain(SCRIPTS.split(' ')) {
            assert!(NAMED.contains_key(name), "{name}");
        }
    }
}
