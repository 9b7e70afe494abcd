//! The metrics of the process, its threads and its disks.

use storage::manager::LogManager;
use telemetry::{Page, metrics};

use super::rates::Rates;

/// Writes the metrics.
pub fn write(page: &mut Page, rates: &Rates, logs: &LogManager) {
    let usage = host::process::usage();
    let busy_rate = rates.busy.update(host::task::busy_time().as_secs_f64());
    let idle = (1.0 - busy_rate).clamp(0.0, 1.0);
    page.family(&metrics::BUILD_INFO).add(&[("version", env!("CARGO_PKG_VERSION"))], 1.0);
    page.value(&metrics::PROCESS_CPU_SECONDS, usage.cpu.as_secs_f64());
    page.value(&metrics::PROCESS_MAX_FDS, usage.max_open_files as f64);
    page.value(&metrics::PROCESS_START_TIME, usage.started.0 as f64 / 1_000.0);
    for (metric, value) in [
        (&metrics::PROCESS_RESIDENT_MEMORY, usage.resident_bytes),
        (&metrics::PROCESS_VIRTUAL_MEMORY, usage.virtual_bytes),
        (&metrics::PROCESS_OPEN_FDS, usage.open_files),
        (&metrics::DISK_READ_BYTES, usage.disk_read_bytes),
        (&metrics::DISK_WRITE_BYTES, usage.disk_write_bytes),
    ] {
        if let Some(value) = value {
            page.value(metric, value as f64);
        }
    }
    if let Some(memory) = host::limits::memory_usage() {
        page.value(&metrics::MEMORY_LIMIT, memory.limit as f64);
        page.value(&metrics::MEMORY_UNRECLAIMABLE, memory.unreclaimable as f64);
    }
    page.value(&metrics::REQUEST_HANDLER_IDLE, idle);
    page.value(&metrics::NETWORK_PROCESSOR_IDLE, idle);

    let dirs: Vec<_> = logs.dirs().map(|dir| (dir.path().display().to_string(), dir.is_online())).collect();
    let offline = dirs.iter().filter(|(_, is_online)| !is_online).count();
    page.value(&metrics::OFFLINE_LOG_DIRECTORY_COUNT, offline as f64);
    let mut family = page.family(&metrics::LOG_DIRECTORY_OFFLINE);
    for (path, is_online) in &dirs {
        family.add(&[("logDirectory", path)], f64::from(u8::from(!is_online)));
    }
    let spaces: Vec<_> = dirs
        .iter()
        .filter(|(_, is_online)| *is_online)
        .filter_map(|(path, _)| Some((path, host::fs::total_and_usable_space(path).ok()?)))
        .collect();
    let mut family = page.family(&metrics::DIRECTORY_CAPACITY);
    spaces.iter().for_each(|(path, (capacity, _))| family.add(&[("directory", path)], *capacity as f64));
    let mut family = page.family(&metrics::DIRECTORY_AVAILABLE);
    spaces.iter().for_each(|(path, (_, available))| family.add(&[("directory", path)], *available as f64));
}

/// Writes when the certificates of each listener expire.
pub fn write_certificates(page: &mut Page, listeners: &[tls::ListenerTls]) {
    let mut family = page.family(&metrics::CERTIFICATE_EXPIRY);
    for listener in listeners {
        if let Some(seconds) = listener.expiry() {
            family.add(&[("listener", listener.name())], seconds as f64);
        }
    }
}

/// Writes the number of lasting failures and of warnings of each kind.
pub fn write_troubles(page: &mut Page) {
    let lasting = host::troubles::lasting();
    for (metric, is_warning) in [(&metrics::LASTING_FAILURES, false), (&metrics::WARNINGS, true)] {
        let mut family = page.family(metric);
        for kind in host::troubles::Trouble::ALL.iter().filter(|kind| kind.is_warning() == is_warning) {
            family.add(&[("kind", kind.name())], lasting.iter().filter(|failure| failure.kind == *kind).count() as f64);
        }
    }
}
