//! Faults of links by a network for each node: each is tried on two hosts and observed by sockets.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rashomon_nemesis::hosts::{Hosts, HostsError, sandbox, sandbox_of_root};
use rashomon_nemesis::{Action, CleanupJournal, Identity, Node};

use super::{Area, Failure, Finding, Trial, sandbox_obstacle, wrong};

const N1: Node = Node(1);
const N2: Node = Node(2);
/// How long to wait for a packet that should arrive.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long to wait for a packet that should not arrive.
const SILENCE: Duration = Duration::from_millis(100);

/// Runs this program again where hosts can be made, and returns what it found there; nothing of a trial
/// that was stopped.
pub(super) async fn findings(
    root: bool,
    leases: &CleanupJournal,
    stop: &AtomicBool,
) -> Vec<Finding> {
    let again = async |area, inside, sandbox: Result<Command, Failure>| {
        let findings = match sandbox {
            Ok(sandbox) => run_again(sandbox, inside, leases, stop).await,
            Err(error) => Err(error),
        };
        findings.unwrap_or_else(|error| vec![Finding::of(area, "all", Err(error))])
    };
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return vec![Finding::of(Area::Hosts, "all", Err(error.into()))],
    };
    let mut findings = again(Area::Hosts, "hosts", in_sandbox(&program).await).await;
    if !stop.load(Ordering::Relaxed) {
        let as_root = match root {
            // In a sandbox, too: nothing of it is left on the machine, nor touches its network.
            true => sandbox_of_root(&program).map_err(Failure::from),
            false => wrong("needs root; in a sandbox it does not"),
        };
        findings.extend(again(Area::HostsAsRoot, "hosts-as-root", as_root).await);
    }
    findings
}

async fn run_again(
    sandbox: Command,
    inside: &str,
    leases: &CleanupJournal,
    stop: &AtomicBool,
) -> Result<Vec<Finding>, Failure> {
    let mut command = tokio::process::Command::from(sandbox);
    command.args(["doctor", "--inside", inside]).envs(leases.mark());
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // Ctrl-C on the terminal is for the doctor outside, which then ends this one.
    let child = command.process_group(0).kill_on_drop(true).spawn()?;
    let identity = Identity::of(child.id().unwrap_or_default());
    let mut output = std::pin::pin!(child.wait_with_output());
    let output = tokio::select! {
        output = &mut output => output?,
        () = until(stop) => {
            // All that is inside ends with it, and then so does its output.
            identity.kill()?;
            output.await?;
            return Ok(Vec::new());
        }
    };
    match serde_json::from_slice(&output.stdout) {
        Ok(findings) => Ok(findings),
        Err(_) => wrong(said(&output)),
    }
}

async fn until(stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn in_sandbox(program: &Path) -> Result<Command, Failure> {
    let tried = tokio::process::Command::from(sandbox(Path::new("true"))?).output().await?;
    if tried.status.success() {
        return Ok(sandbox(program)?);
    }
    wrong(format!("no sandbox: {}; {}", said(&tried), sandbox_obstacle()))
}

fn said(output: &Output) -> String {
    let said = String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; ");
    if said.is_empty() { format!("it ended with {}", output.status) } else { said }
}

/// Tries all faults of a link. Must run where hosts can be made.
pub(super) async fn trials(area: Area) -> Vec<Finding> {
    let mut hosts = match Hosts::open([N1, N2]).await {
        Ok(hosts) => hosts,
        Err(error @ HostsError::Missing { .. }) => {
            return vec![Finding::of(area, "all", Err(error.into()))];
        }
        Err(error) => {
            let needs = "needs root, and permission to make network namespaces and bridges";
            return vec![Finding::of(area, "all", wrong(format!("{error}; {needs}")))];
        }
    };
    let addresses = format!("two hosts, {} and {}", hosts.address(N1), hosts.address(N2));
    let mut findings = vec![Finding::of(area, "a network for each node", Ok(addresses))];
    for (fault, line, kernel, trial) in TRIALS {
        let tried =
            attempt(&mut hosts, line, trial).await.map_err(|error| match error.downcast_ref() {
                Some(HostsError::Missing { .. }) => error,
                _ => format!("{error}; the kernel needs {kernel}").into(),
            });
        findings.push(Finding::of(area, fault, tried));
    }
    findings
}

/// Observes a fault with sockets at both ends of a link.
type Look = fn(&mut Ends) -> Trial;

/// The faults, each with its step of a schedule, what it needs of the kernel, and how it is observed.
const TRIALS: [(&str, &str, &str, Look); 7] = [
    ("cut", "cut n1 -> n2", "nftables for bridges (NF_TABLES_BRIDGE)", cut),
    ("lose", "lose n1 -> n2 at 50%", "random numbers in nftables (NFT_NUMGEN)", lose),
    ("strand", "strand n1 -> n2", "INET_DIAG_DESTROY", strand),
    ("slow", "slow n1 -> n2 by 40ms", "NETFILTER_XT_TARGET_NFQUEUE", slow),
    ("hold", "hold n1 -> n2", "NETFILTER_XT_TARGET_NFQUEUE", hold),
    ("limit", "limit n1 -> n2 to 200kB/s", "NET_SCH_HTB and NET_CLS_U32", limit),
    ("reset", "reset n1 -> n2", "NFT_REJECT and NFT_LIMIT", reset),
];

async fn attempt(hosts: &mut Hosts, line: &str, trial: Look) -> Trial {
    let mut ends = Ends::open(hosts)?;
    let Action::Link(trouble, grudge) = line.parse()? else { return wrong("not about links") };
    let struck = hosts.strike(trouble, &grudge).await;
    let seen = match struck {
        Ok(()) => trial(&mut ends),
        Err(error) => Err(error.into()),
    };
    hosts.heal().await?;
    let seen = seen?;
    if ends.passed(1, PATIENCE, false)? == 0 {
        return wrong(format!("{seen}; but nothing passed when it was mended"));
    }
    Ok(seen)
}

/// Sockets at both ends of a link: for datagrams, and those of a connection.
struct Ends {
    near: UdpSocket,
    far: UdpSocket,
    stream: TcpStream,
    accepted: TcpStream,
}

impl Ends {
    fn open(hosts: &Hosts) -> Result<Self, Failure> {
        let bind = |node| hosts.within(node, || UdpSocket::bind((hosts.address(node), 0)));
        let listener = hosts.within(N2, || TcpListener::bind((hosts.address(N2), 0)))??;
        let address = listener.local_addr()?;
        let stream = hosts.within(N1, || TcpStream::connect_timeout(&address, PATIENCE))??;
        let (accepted, _) = listener.accept()?;
        for end in [&stream, &accepted] {
            end.set_read_timeout(Some(PATIENCE))?;
        }
        Ok(Ends { near: bind(N1)??, far: bind(N2)??, stream, accepted })
    }

    /// Sends so many datagrams over the link, or back, and says how many arrive.
    fn passed(&self, count: u32, patience: Duration, back: bool) -> Result<u32, Failure> {
        let (from, to) = if back { (&self.far, &self.near) } else { (&self.near, &self.far) };
        let (target, mut arrived) = (to.local_addr()?, 0);
        to.set_read_timeout(Some(patience))?;
        for _ in 0..count {
            from.send_to(b"?", target)?;
        }
        while arrived < count && to.recv(&mut [0]).is_ok() {
            arrived += 1;
        }
        Ok(arrived)
    }
}

fn cut(ends: &mut Ends) -> Trial {
    let (there, back) = (ends.passed(10, SILENCE, false)?, ends.passed(10, PATIENCE, true)?);
    match (there, back) {
        (0, 10) => Ok("10 of 10 packets were lost, and none of 10 the other way".to_owned()),
        _ => wrong(format!("{there} of 10 packets passed, and {back} of 10 the other way")),
    }
}

fn lose(ends: &mut Ends) -> Trial {
    let lost = 100 - ends.passed(100, SILENCE, false)?;
    match lost {
        1..100 => Ok(format!("{lost} of 100 packets were lost, where half was asked for")),
        _ => wrong(format!("{lost} of 100 packets were lost, where half was asked for")),
    }
}

fn strand(ends: &mut Ends) -> Trial {
    let gone = ends.accepted.read(&mut [0]).is_err();
    ends.stream.write_all(b"?")?;
    ends.stream.set_read_timeout(Some(SILENCE))?;
    let read = ends.stream.read(&mut [0]);
    let open = read.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
    match (open, gone) {
        (true, true) => Ok("a connection was open at one end and gone at the other".to_owned()),
        (false, _) => wrong("the end of a connection that was to stay was told"),
        (true, false) => wrong("a connection stayed open at the end where it was to go (`ss -K`)"),
    }
}

fn slow(ends: &mut Ends) -> Trial {
    let mut times = Vec::new();
    for _ in 0..5 {
        let start = Instant::now();
        if ends.passed(1, PATIENCE, false)? == 0 {
            return wrong("a packet that was to be late was lost");
        }
        times.push(start.elapsed());
    }
    times.sort();
    let ms = times[2].as_secs_f64() * 1e3;
    let seen = format!("packets took {ms:.1} ms, where 40 ms were asked for");
    if ms >= 40.0 { Ok(seen) } else { wrong(seen) }
}

fn hold(ends: &mut Ends) -> Trial {
    match ends.passed(1, SILENCE, false)? {
        0 => Ok("a packet waited, and came when all was mended".to_owned()),
        _ => wrong("a packet that was to wait passed"),
    }
}

fn limit(ends: &mut Ends) -> Trial {
    let start = Instant::now();
    let mut taken = vec![0; 100_000];
    let Ends { stream, accepted, .. } = ends;
    std::thread::scope(|scope| -> Result<(), Failure> {
        let sent = scope.spawn(|| stream.write_all(&vec![0; 100_000]));
        accepted.read_exact(&mut taken)?;
        sent.join().unwrap_or(Ok(()))?;
        Ok(())
    })?;
    let ms = start.elapsed().as_secs_f64() * 1e3;
    let seen = format!("100 kB took {ms:.0} ms, where 200 kB a second were asked for");
    if ms >= 250.0 { Ok(seen) } else { wrong(seen) }
}

fn reset(ends: &mut Ends) -> Trial {
    ends.stream.write_all(b"?")?;
    match ends.stream.read(&mut [0]) {
        Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => {
            Ok("a connection was reset by its next message".to_owned())
        }
        _ => wrong("a connection was not reset by its next message"),
    }
}
