//! Administrative actions on a quorum queue. `admin.erl` performs them inside the server, because
//! RabbitMQ's command-line tools take a second of CPU time per call.

use std::io;
use std::net::SocketAddr;

use rashomon_harness::internal::client::unknown_action;
use rashomon_harness::internal::run_files::transcript;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Erlang code that serves admin actions. Each server evaluates it at startup, after `status.erl`.
pub(super) const SCRIPT: &str = include_str!("admin.erl");

/// The port that [`SCRIPT`] listens on.
pub(super) const PORT: u16 = 5674;

pub(super) const ADMIN_ACTIONS: [&str; 4] =
    ["checkpoint", "roll-wal", "transfer-leader", "change-policy"];

/// Performs the admin action `action`, which must be one of [`ADMIN_ACTIONS`], at the server `address`.
pub(super) async fn perform_admin_action(
    action: &str,
    address: SocketAddr,
) -> Result<String, String> {
    if !ADMIN_ACTIONS.contains(&action) {
        return Err(unknown_action(action));
    }
    transcript::note(format_args!("%% Erlang, evaluated in the server:\n{}", erlang_code(action)));
    let response = request(action, address).await.map_err(|error| error.to_string())?;
    match &*response {
        "ok" => Ok(format!("performed {action}")),
        "undef" => Err(format!("this release of RabbitMQ cannot perform {action}")),
        _ => Err(format!("the server returned {response:?}")),
    }
}

/// Returns the clause of [`SCRIPT`] that performs `action`.
fn erlang_code(action: &str) -> String {
    let head = format!("(\"{action}\\n\") ->");
    let lines = SCRIPT.lines().skip_while(|line| !line.ends_with(&head)).skip(1);
    lines.map_while(|line| line.strip_prefix("        ")).collect::<Vec<_>>().join("\n")
}

async fn request(action: &str, address: SocketAddr) -> io::Result<String> {
    let (mut stream, mut response) = (TcpStream::connect(address).await?, String::new());
    stream.write_all(format!("{action}\n").as_bytes()).await?;
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn an_admin_action_succeeds_only_on_the_response_ok() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        for (action, response) in
            ADMIN_ACTIONS.into_iter().zip(["ok", "undef", "already_leader", ""])
        {
            let server = async {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                let mut line = String::new();
                stream.read_line(&mut line).await.unwrap();
                assert!(SCRIPT.contains(&format!("({line:?}) ->")), "{line}");
                stream.write_all(response.as_bytes()).await.unwrap();
            };
            let (result, ()) = tokio::join!(perform_admin_action(action, address), server);
            assert!(erlang_code(action).contains(":") && !erlang_code(action).contains("->"));
            assert_eq!(result.is_ok(), response == "ok", "{result:?}");
        }
    }
}
