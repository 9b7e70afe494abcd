//! `ottla migrate check`.

use super::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn only_obstacles_fail_the_check() {
    let shell = Shell::start(&[("num.io.threads", "16")]).await;
    shell.ok("ottla topic create orders --config compression.lz4.level=3");
    shell
        .until("ottla migrate check", |output| output.contains("note: topic orders: no effect: compression.lz4.level"));
    let output = shell.ok("ottla migrate check");
    assert!(output.contains("note: broker 1: no effect: num.io.threads"), "{output}");
    assert!(output.ends_with("\nready to migrate: 1 broker, 1 topic\n"), "{output}");

    let dormant = "listener.name.plaintext.plain.sasl.jaas.config";
    shell.ok(&format!("ottla config set --broker 1 {dormant}=hidden"));
    shell.fails("ottla migrate check", &format!("obstacle: broker 1: {dormant}: Ottla applies"));
    shell.ok(&format!("ottla config unset --broker 1 {dormant}"));
    shell.ok("ottla migrate check");

    let mut settings = config::preset::single_node();
    settings.insert("listener.security.protocol.map".into(), "CONTROLLER:PLAINTEXT,PLAINTEXT:SSL".into());
    settings.insert("ssl.keystore.location".into(), "absent.jks".into());
    settings.insert("ssl.keystore.password".into(), "secret".into());
    let lines: Vec<String> = settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    shell.write("server.properties", &lines.join("\n"));
    let (code, output) = shell.run("ottla migrate check --config server.properties");
    assert!(output.starts_with("obstacle: server.properties: ") && output.contains("absent.jks"), "{output}");
    assert_eq!(code, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn timeouts_that_are_spelled_out_are_notes() {
    let timeouts = [("broker.session.timeout.ms", "9000"), ("replica.lag.time.max.ms", "30000")];
    let shell = Shell::start(&timeouts).await;
    let mut settings = config::preset::single_node();
    settings.extend(timeouts.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let lines: Vec<String> = settings.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
    shell.write("server.properties", &lines.concat());
    let (of_cluster, of_file) = (shell.ok("ottla migrate check"), shell.ok("ottla check-config server.properties"));
    for (key, _) in timeouts {
        assert!(of_cluster.contains(&format!("note: broker 1: {key}: setting it")), "{of_cluster}");
        assert!(of_file.contains(&format!("note: {key}: setting it")), "{of_file}");
    }
    assert!(of_file.ends_with("\nno problems\n"), "{of_file}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_segment_of_an_old_format_is_an_obstacle() {
    let shell = Shell::start(&[]).await;
    shell.ok("ottla topic create orders --partitions 3");
    // These batches are too large for the first request.
    shell.ok("for p in 0 1; do head -c 40000 /dev/urandom | base64 | tr -d '\\n' | ottla produce orders --partition $p; done");
    let mut settings = config::preset::single_node();
    settings.insert("log.dirs".into(), "kafka".into());
    let lines: Vec<String> = settings.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
    shell.write("server.properties", &lines.concat());
    let check = "ottla migrate check --config server.properties";
    let segment = "kafka/old-0/00000000000000000000.log";
    for current in ["", &"\0".repeat(100), "offset..sizecrc.\x02"] {
        shell.write(segment, current);
        let output = shell.ok(check);
        assert!(!output.contains("message format"), "{output}");
    }
    for magic in 0..=1 {
        shell.write(segment, &format!("offset..sizecrc.{}", char::from(magic)));
        shell.fails(check, &format!("{segment}: messages of format {magic}"));
    }
}
