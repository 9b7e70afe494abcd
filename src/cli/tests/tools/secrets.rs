//! No message repeats a secret of the command line.

use super::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_does_not_echo_a_password() {
    let shell = Shell::start(&[]).await;
    shell.write("node", "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=C\nlisteners=PLAINTEXT://:1,C://:2\ncontroller.quorum.voters=1@127.0.0.1:2\nlog.dirs=unused\n");
    for (line, cause) in [
        ("run --user 'al ice:hunter2' -- true", "NAME must consist of"),
        ("schema list --schema-registry al:hunter2@127.0.0.1:1", "must start with http"),
        ("user set alice --password --hunter2", "unexpected argument"),
        (
            "topic list -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X 'sasl.jaas.config=M required password=x hunter2;'",
            "in JAAS config",
        ),
        ("user set alice hunter2", "unexpected argument"),
        ("topic list -X sasl.jaas.config=Module required password=hunter2 --jsn", "unexpected argument"),
        ("topic list -X ssl.key.password:hunter2", "KEY=VALUE"),
        ("topic list -X ssl.key.password:hunter2=", "not supported"),
        ("topic list -b al:hunter2@127.0.0.1:1", "an address is HOST:PORT"),
        ("config set --broker 1 ssl.key.password hunter2", "KEY=VALUE"),
        ("serve --override ssl.key.password:hunter2", "key=value"),
        ("format -t random -c node --add-scram 'SCRAM-SHA-256=[name=a,password=x,hunter2]'", "No equals sign"),
    ] {
        let (code, said) = shell.run(&format!("ottla {line}"));
        assert!(code == 2 && said.contains(cause) && !said.contains("hunter2"), "{line}: {said}");
    }
    shell.fails("ottla topic list --timeout soon", "'soon'");

    shell.ok("ottla topic create t");
    shell.write("f.yaml", "topics: [{name: t, replication_factor: 2}]\n");
    let options = "-X client.id=ci -X ssl.key.password=";
    shell.until(&format!("! ottla apply f.yaml {options}hunter2"), |it| {
        it.contains("SECRET") && it.contains("client.id=ci")
    });
    assert!(!shell.run(&format!("ottla apply f.yaml {options}hunter2")).1.contains("hunter2"));
    shell.running.stop().await.unwrap();
}
