use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use anyhow::{anyhow, bail};
use checks::{Check, Report, Skipped, Tally};
use tempfile::TempDir;

use super::*;

/// The names of the checks that were started.
type Started = Arc<Mutex<Vec<&'static str>>>;

/// Returns a part whose checks end as their names say. Its process ends after `per_process` of them.
fn part(names: &'static [&'static str], per_process: usize, started: &Started) -> Part {
    let started = Arc::clone(started);
    let step = Step::new("some checks", "cargo x some", move |place| {
        let check = |name: &&'static str| {
            let (name, started) = (*name, &started);
            Check::new(name, move || {
                started.lock().unwrap().push(name);
                match name {
                    "fails" => Err(anyhow!("wrong")),
                    "skips" => Err(Skipped("needs root".to_owned()).into()),
                    _ => Ok(String::new()),
                }
            })
        };
        let mut checks = place.journal.pending(names.iter().map(check).collect(), |check| &check.name)?;
        checks.truncate(per_process);
        let report = Report::default().noting(Some(place.journal));
        report.run(&checks, 1);
        Ok(report.conclude())
    });
    Part { name: "some".to_owned(), steps: vec![step] }
}

fn progress(dir: &TempDir, given_seed: Option<u64>, fresh_seed: u64) -> Progress {
    let progress = Progress::open(dir.path(), given_seed, fresh_seed);
    progress.keep_seed().unwrap();
    progress
}

fn run(part: &Part, progress: &Progress) -> State {
    progress.run(&part.steps[0], Path::new("unused")).unwrap()
}

#[test]
fn a_second_run_repeats_only_what_has_not_passed() {
    let (dir, started) = (tempfile::tempdir().unwrap(), Started::default());
    let part = part(&["fails", "passes", "skips"], usize::MAX, &started);
    assert_eq!(run(&part, &progress(&dir, None, 1)), State::Failed);
    let later = progress(&dir, None, 2);
    assert_eq!(run(&part, &later), State::Failed);
    assert_eq!(*started.lock().unwrap(), ["fails", "passes", "skips", "fails", "skips"]);
    assert_eq!(status::tally(&[&part], &later).unwrap(), Tally { passed: 1, failed: 1, skipped: 1 });
    let text = status::text(&[part], &later).unwrap();
    let end = "    failed: fails\n    skipped: skips\n    run the step alone: OTTLA_SEED=1 cargo x some\n\
               left: cargo x test --all --part some\n";
    assert!(text.ends_with(end), "{text}");
}

#[test]
fn a_skip_is_not_a_pass() {
    for (names, has_passed) in [(&["passes", "skips"][..], false), (&["passes"], true)] {
        let dir = tempfile::tempdir().unwrap();
        let (part, progress) = (part(names, usize::MAX, &Started::default()), progress(&dir, None, 1));
        run(&part, &progress);
        assert_eq!(status::have_passed(&[&part], &progress).unwrap(), has_passed);
    }
}

#[test]
fn a_pass_counts_only_for_its_seed_and_until_it_is_forgotten() {
    let (dir, started) = (tempfile::tempdir().unwrap(), Started::default());
    let part = part(&["passes"], usize::MAX, &started);
    for (seed, runs) in [(1, 1), (2, 2), (1, 2)] {
        assert_eq!(run(&part, &progress(&dir, Some(seed), 9)), State::Passed);
        assert_eq!(started.lock().unwrap().len(), runs);
    }
    let progress = progress(&dir, None, 9);
    progress.forget(&part.steps[0]).unwrap();
    assert!(!status::have_passed(&[&part], &progress).unwrap());
    run(&part, &progress);
    assert_eq!(started.lock().unwrap().len(), 3);
}

#[test]
fn the_checks_behind_one_that_ends_its_process_still_run() {
    let (dir, started) = (tempfile::tempdir().unwrap(), Started::default());
    assert_eq!(run(&part(&["fails", "a", "b"], 1, &started), &progress(&dir, None, 1)), State::Failed);
    assert_eq!(*started.lock().unwrap(), ["fails", "a", "b"]);
}

#[test]
fn a_step_that_runs_none_of_its_checks_fails_and_names_them() {
    let dir = tempfile::tempdir().unwrap();
    let (idle, progress) = (part(&["a"], 0, &Started::default()), progress(&dir, None, 1));
    let broken = Part { name: "broken".to_owned(), steps: vec![Step::new("build", "make", |_| bail!("no compiler"))] };
    let later = Part { name: "later".to_owned(), steps: vec![Step::new("later", "", |_| Ok(Tally::one(true)))] };
    assert_eq!([run(&idle, &progress), run(&broken, &progress)], [State::Failed; 2]);
    let text = status::text(&[idle, broken, later], &progress).unwrap();
    for line in ["    not run: a", "    failed: some checks", "    failed: build", "later                not run"] {
        assert!(text.lines().any(|it| it == line), "{line}: {text}");
    }
}

#[test]
fn no_two_steps_share_a_journal_and_none_removes_the_build_of_the_gate() {
    let (parts, mut files) = (parts::all(), BTreeSet::new());
    assert_eq!(BTreeSet::from_iter(names()).len(), parts.len());
    for step in parts.iter().flat_map(|part| &part.steps) {
        assert!(files.insert(step.file_name().to_lowercase()), "{}", step.name);
        assert!(step.builds.iter().all(|it| !["", "debug", "release", "mypy"].contains(&it.as_str())), "{}", step.name);
    }
}

#[test]
fn changed_and_new_files_make_another_tree() {
    let dir = tempfile::tempdir().unwrap();
    let git = |args: &[&str]| {
        let settings = ["-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "commit.gpgsign=false"];
        let mut git = shell::program("git", &[&settings[..], args].concat()).unwrap();
        git.current_dir(dir.path());
        shell::output(git).unwrap().trim().to_owned()
    };
    let tree_with = |file: &str, text: &str| {
        std::fs::write(dir.path().join(file), text).unwrap();
        tree::of(dir.path()).unwrap()
    };
    git(&["init", "--quiet"]);
    std::fs::write(dir.path().join(".gitignore"), "ignored").unwrap();
    git(&["add", ".gitignore"]);
    git(&["commit", "--quiet", "--message", "first"]);
    let committed = git(&["rev-parse", "HEAD^{tree}"]);
    assert_eq!(tree_with("ignored", "x"), committed);
    assert_ne!(tree_with(".gitignore", "ignored\nmore"), committed);
    assert_eq!(tree_with(".gitignore", "ignored"), committed);
    assert_ne!(tree_with("new", "x"), committed);
    assert_eq!(git(&["status", "--porcelain"]), "?? new");
}
