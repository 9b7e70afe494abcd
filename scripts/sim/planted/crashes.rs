//! Bugs that the enumeration of crashes in `storage` must find.

use super::{Bug, Finder};

pub const BUGS: &[Bug] = &[
    Bug {
        name: "reset-commits-old-records",
        file: "src/io/storage/log/change/reset.rs",
        sound: "Some(log.high_watermark().min(base))",
        broken: "if PLANTED { None } else { Some(log.high_watermark().min(base)) }",
        finder: Finder::Test { package: "storage", filter: "log::tests::crashes::a_replicated" },
    },
    Bug {
        name: "reset-leaves-a-hole",
        file: "src/io/storage/log/change/reset.rs",
        sound: "if segment.base > Offset(0) {",
        broken: "if PLANTED { segment.rename(\"\")?; } if segment.base > Offset(0) {",
        finder: Finder::Test { package: "storage", filter: "log::tests::crashes::a_replicated" },
    },
    Bug {
        name: "first-batch-lowers-the-start",
        file: "src/io/storage/log/append.rs",
        sound: "Beginning::within(&first, source_start,",
        broken: "Beginning::within(&first, if PLANTED { placed.base } else { source_start },",
        finder: Finder::Test { package: "storage", filter: "log::tests::crashes::a_replicated" },
    },
    Bug {
        name: "producers-in-the-tier-are-forgotten",
        file: "src/io/storage/log/open/rebuild.rs",
        sound: "in_tier.or(deleted)",
        broken: "if PLANTED && in_tier.is_some() { None } else { in_tier.or(deleted) }",
        finder: Finder::Test { package: "storage", filter: "log::tests::crashes::missing_files" },
    },
    Bug {
        name: "producers-of-deleted-batches-are-forgotten",
        file: "src/io/storage/log/open/rebuild.rs",
        sound: "(had_first && self.options",
        broken: "(!PLANTED && had_first && self.options",
        finder: Finder::Test { package: "storage", filter: "log::tests::crashes::missing_files" },
    },
    Bug {
        name: "lost-pages-are-trusted",
        file: "src/io/storage/log/segment.rs",
        sound: "self.rewrite_lost_pages()?;",
        broken: "if !PLANTED { self.rewrite_lost_pages()?; }",
        finder: Finder::Test { package: "storage", filter: "log::tests::failed_syncs" },
    },
    Bug {
        name: "incomplete-aborts-are-trusted",
        file: "src/io/storage/log/damage/mending.rs",
        sound: "if survey.may_lack_aborted() {",
        broken: "if !PLANTED && survey.may_lack_aborted() {",
        finder: Finder::Test { package: "storage", filter: "log::tests::repairing::aborted" },
    },
];
