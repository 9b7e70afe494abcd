//! The metrics of the cleaner and of flushes (`LogCleaner`, `LogFlushStats`).

use storage::manager::LogManager;
use telemetry::{Histogram, Page, Summary, metrics};

pub fn write(page: &mut Page, logs: &LogManager) {
    let last = logs.last_cleaning();
    if let Some(at) = last.looked_at {
        page.value(&metrics::CLEANER_IDLE_MS, at.elapsed_ms() as f64);
    }
    page.value(&metrics::CLEANER_DIRTY_PERCENT, (last.max_dirty_ratio * 100.0).floor());
    page.value(&metrics::CLEANER_TIME, (last.took_ms / 1_000) as f64);
    page.value(&metrics::CLEANER_BUFFER_PERCENT, (last.map_utilization * 100.0).floor());
    let label = page.label("logDirectory");
    let mut family = page.family(&metrics::UNCLEANABLE_PARTITIONS);
    for dir in logs.dirs() {
        family.add(&[(label, &dir.path().to_string_lossy())], logs.uncleanable_in(dir) as f64);
    }

    let flushes = Vec::from_iter(logs.dirs().map(|dir| dir.disk().flushes.lock().clone()));
    let mut latest = Histogram::default();
    flushes.iter().flat_map(|it| &it.latest).for_each(|time| latest.record(*time));
    let count = flushes.iter().map(|it| it.count).sum();
    let sum_ms = flushes.iter().map(|it| it.total.as_secs_f64() * 1_000.0).sum();
    page.family(&metrics::FLUSH_TIME_MS).add_summary(&[], &Summary { count, sum_ms, ..latest.summary() });
}
