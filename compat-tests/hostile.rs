//! `cargo x hostile`: attacks a broker with malformed and excessive requests. Meanwhile, well-behaved ("honest")
//! clients must still get correct and prompt responses.

mod attacks;
pub mod batches;
mod bombs;
mod costly;
mod honest;
mod mutate;
pub mod seeds;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use checks::options::Hostile;
use seed::Dice;

use crate::bench::contender::{Contender, Running, Site};
use crate::bench::throughput;
use crate::kit::secure::{Login, SecureNode};
use crate::kit::{Check, Layout, Report, Scratch, Stopwatch};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait::{self, ready_if};
use attacks::Attacker;
use honest::{HonestClient, KcatClient};

/// The topic that the attacks target. Honest clients use topics of their own.
pub const TOPIC: &str = "hostile";
const FILL: u64 = 64 << 20;
/// Number of sockets that may stay open after the attacks: the broker's own, and some that are still being closed.
const SOCKETS_LEFT: usize = 40;

/// Attacks a broker for a while, then verifies that it is still healthy and that the honest clients were served.
/// Returns true if all checks passed.
///
/// # Errors
/// Invalid arguments, or a missing program.
pub fn hostile(options: &Hostile) -> Result<bool> {
    crate::kit::process::raise_open_files()?;
    if options.costly {
        return costly::costly(options);
    }
    let seconds = options.seconds.unwrap_or(if options.quick { 8 } else { 20 });
    let (connections, idle, seed) = (options.connections, options.idle, seed::get());
    let (max_mib, max_ms) = (options.mib.unwrap_or(256), options.max_ms.unwrap_or(2000));
    let contender = Contender::from(options.against);

    let scratch = Scratch::new("hostile")?;
    let layout = Layout::default().with("auto.create.topics.enable", "false");
    let secure = SecureNode::new(&scratch.path().join(contender.text()), layout, Login::Password)?;
    let site = Site::on(contender, &secure.node)?;
    let running = site.start()?;
    let mut connection = Connection::open(&site.address())?;
    for (topic, partitions) in [(TOPIC, 4), (honest::TOPIC, 1), (honest::KCAT_TOPIC, 1), (honest::SECURE_TOPIC, 1)] {
        admin::create(&mut connection, topic, partitions)?;
    }
    throughput::produce(&site.address(), TOPIC, 4, FILL)?;
    let (resident, _) = running.process.resident_kib()?;
    say(&format!("{}, seed {seed}, {connections} connections, initial RSS {} MiB", contender.text(), resident >> 10));

    let attacker = Attacker::new(&site.address(), &secure.address, options.attack.as_deref())?;
    let (stop, attacks) = (AtomicBool::new(false), AtomicU64::new(0));
    let mut client = HonestClient::default();
    let mut kcat = KcatClient::new(honest::KCAT_TOPIC, Vec::new());
    let mut secure_kcat = KcatClient::new(honest::SECURE_TOPIC, secure.kcat_options());
    std::thread::scope(|scope| {
        for n in 0..connections {
            let (attacker, stop, attacks) = (&attacker, &stop, &attacks);
            scope.spawn(move || {
                let mut rng = Dice::new(seed.wrapping_add(n));
                while !stop.load(Ordering::Relaxed) {
                    attacker.attack(&mut rng, stop);
                    attacks.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        scope.spawn(|| attacks::idle(&site.address(), idle, &stop));
        // Hold idle connections to the TLS listener too. They never begin a handshake.
        scope.spawn(|| attacks::idle(&secure.address, idle, &stop));
        scope.spawn(|| client.run(&site.address(), &stop));
        scope.spawn(|| kcat.run(&site.address(), &stop));
        scope.spawn(|| secure_kcat.run(&secure.address, &stop));
        pause::until(Stopwatch::start(), Duration::from_secs(seconds));
        stop.store(true, Ordering::Relaxed);
    });
    let (_, peak) = running.process.resident_kib().unwrap_or_default();
    say(&format!("{} attacks: {}", attacks.into_inner(), attacker.tally()));

    let report = Report::default();
    let checks = [
        Check::new("the broker is still running and did not panic", || verify_alive(&running)),
        Check::new("a well-behaved client gets prompt responses and no errors", || {
            client.verify(Duration::from_millis(max_ms))
        }),
        Check::new("kcat sees no error during the attacks", || kcat.verify()),
        Check::new("kcat logs in over TLS during the attacks", || secure_kcat.verify()),
        Check::new("resident memory stays bounded", || {
            let mib = peak >> 10;
            // Enforce the limit for Ottla only; Apache Kafka's memory is just reported.
            ensure!(mib > 0 && (mib <= max_mib || contender != Contender::Ottla), "used {mib} MiB, limit {max_mib}");
            Ok(format!("resident memory peaked at {mib} MiB"))
        }),
        Check::new("afterwards no record is lost and a topic can be created", || client.afterwards(&site.address())),
        Check::new("the sockets of disconnected clients are closed", || verify_sockets_closed(&running)),
    ];
    report.run(&checks, 1);
    if !report.is_green() {
        scratch.keep();
        say(&format!("OTTLA_SEED={seed} repeats the attacks; the directory is kept: {}", scratch.path().display()));
    }
    Ok(report.conclude().is_green())
}

fn verify_alive(running: &Running) -> Result<String> {
    let ended = running.process.wait(Duration::from_millis(1));
    ensure!(ended.is_none(), "the broker exited with {ended:?}: {}", running.process.log_tail());
    let log = running.site.log();
    let panic = log.lines().find(|line| line.contains("panicked at") || line.contains("OutOfMemoryError"));
    ensure!(panic.is_none(), "{}", panic.unwrap_or_default());
    Ok(format!("the broker logged {} KiB", log.len() >> 10))
}

/// Verifies that the broker closes the sockets of disconnected clients within a minute.
fn verify_sockets_closed(running: &Running) -> Result<String> {
    let since = Stopwatch::start();
    wait::until(Duration::from_secs(60), || {
        let link_target = |entry: std::io::Result<std::fs::DirEntry>| std::fs::read_link(entry.ok()?.path()).ok();
        let open = std::fs::read_dir(format!("/proc/{}/fd", running.process.pid()))?.filter_map(link_target);
        let sockets = open.filter(|path| path.to_string_lossy().starts_with("socket:")).count();
        ready_if!(sockets <= SOCKETS_LEFT, "{sockets} sockets are still open")?;
        Ok(format!("{sockets} sockets remained open after {} ms", since.elapsed().as_millis()))
    })
}

#[expect(clippy::print_stdout, reason = "the report is for the person at the terminal")]
fn say(text: &str) {
    println!("{text}");
}
