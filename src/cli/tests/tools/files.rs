//! Files as editors on Windows save them, and files that were named by mistake.

use super::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn a_byte_order_mark_is_no_data_and_utf_16_is_never_misread() {
    let shell = Shell::start(&[]).await;
    shell.write("marked", "\u{feff}log.retention.ms=x\r\n");
    shell.ok("ottla produce t -f marked");
    for command in ["check-config", "serve -c", "migrate check -c"] {
        shell.fails(&format!("ottla {command} marked"), "marked: line 1: a byte-order mark hides log.retention.ms,");
    }
    shell.ok("(echo '# Joined'; cat marked) > joined");
    shell.fails("ottla check-config joined", "line 2: a byte-order mark hides log.retention.ms,");
    shell.fails(r"printf '\xef\xbb\xbf\r\n' | ottla user set alice", "the password is empty");
    assert!(shell.ok("echo client.id=é | ottla cluster id --command-config -").contains("line 1 is in UTF-8"));
    assert!(shell.ok("ottla cluster id --command-config /dev/null").contains("has no settings"));
    shell.ok(r"printf '\xff\xfea\0=\0b\0\n\0' > wide; printf '\0a\0=\0b\0\n' > unmarked");
    for line in ["produce t -f", "check-config", "serve -c", "user set a <", "export --command-config"] {
        shell.fails(&format!("ottla {line} wide"), "the file is in UTF-16");
    }
    for line in ["apply", "check-config", "serve -c", "user set a <", "export --command-config"] {
        shell.fails(&format!("ottla {line} unmarked"), "line 1: the file has a NUL character");
    }
    assert_eq!(shell.ok("ottla consume t --from earliest --until end"), "log.retention.ms=x\n");
    shell.running.stop().await.unwrap();
}

#[test]
fn a_variable_from_a_file_has_no_mark_and_no_line_end() {
    let resolve = include_str!("../../../../docker/kafka/bitnami/kafka-env.sh");
    let file = r"exec < <(printf '\xef\xbb\xbfan id \r\n'); KAFKA_CLUSTER_ID_FILE=-";
    let script = format!("{file}\n{resolve}\nprintenv KAFKA_CLUSTER_ID");
    assert_eq!(std::process::Command::new("bash").args(["-c", &script]).output().unwrap().stdout, b"an id\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_huge_file_is_refused_without_reading_all_of_it() {
    let shell = Shell::start(&[]).await;
    for line in ["check-config", "serve -c", "format -t random -c", "topic list --command-config"] {
        shell.fails(&format!("ottla {line} /dev/zero"), "/dev/zero: the file is larger than 8 MiB");
    }
    shell.fails("ottla metadata verify /dev/zero", "it is not a file of `ottla metadata`");
    shell.fails("ottla metadata verify - < /dev/zero", "it is not a file of `ottla metadata`");
    shell.fails("ottla user set alice < /dev/zero", "the password is longer than 64 KiB");
    let (code, said) = shell.run("echo first | cat - /dev/zero | ottla produce t");
    let expected = "t: 1 record written\nnot written: everything from line 2 on\nerror: line 2 is larger than 100 MiB";
    assert!(code == 2 && said.starts_with(expected), "{said}");
    shell.running.stop().await.unwrap();
}
