//! Tests whether network faults between network namespaces work on this machine. Each fault is
//! injected between two namespaces and observed through sockets.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use rashomon_nemesis::internal::inject::hosts::command_host::CommandHost;
use rashomon_nemesis::internal::inject::hosts::command_host::published_ports::PublishedPort;
use rashomon_nemesis::internal::inject::hosts::loopback::protection::Protection;
use rashomon_nemesis::internal::inject::hosts::loopback::sandbox::{
    has_namespaces, sandbox_without_namespaces,
};
use rashomon_nemesis::internal::inject::hosts::sandbox::{privileged_sandbox, sandbox};
use rashomon_nemesis::internal::inject::hosts::{Hosts, HostsError};
use rashomon_nemesis::internal::os::journal::CleanupJournal;
use rashomon_nemesis::internal::os::journal::identity::Identity;
use rashomon_nemesis::{Action, Node};

use super::user_namespaces::check_namespaces;
use super::{Area, MOUNTS, ProbeReport, ProbeResult};

const N1: Node = Node(1);
const N2: Node = Node(2);
/// How long to wait for a packet that should arrive.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for a packet that should not arrive.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(100);

/// Re-executes this binary in a sandbox, and returns the results of testing the network faults
/// there. Returns no results for a sandbox that was interrupted.
pub(super) async fn run_probes(
    root: bool,
    journal: &CleanupJournal,
    stop: &AtomicBool,
) -> Vec<ProbeReport> {
    let probe_in = async |area, inside, sandbox: anyhow::Result<Command>| {
        let reports = match sandbox {
            Ok(sandbox) => run_in_sandbox(sandbox, inside, journal, stop).await,
            Err(error) => Err(error),
        };
        reports.unwrap_or_else(|error| vec![ProbeReport::of(area, "all", Err(error))])
    };
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return vec![ProbeReport::of(Area::Hosts, "all", Err(error.into()))],
    };
    let mut reports = Vec::new();
    if let Err(remedy) = check_namespaces(sandbox) {
        let (command, _guard) = match sandbox_without_namespaces(&program) {
            Ok((command, guard)) => (Ok(command), Some(guard)),
            Err(error) => (Err(anyhow!("{remedy}; and without namespaces: {error}")), None),
        };
        reports.extend(probe_in(Area::Hosts, "hosts", command).await);
        reports.push(ProbeReport::of(Area::Hosts, MOUNTS, Err(anyhow!(remedy))));
    } else {
        reports.extend(probe_in(Area::Hosts, "hosts", sandbox(&program).map_err(Into::into)).await);
    }
    if !stop.load(Ordering::Relaxed) {
        let as_root = match root {
            // Root uses a sandbox too, so that the probes leave nothing behind and do not touch the
            // machine's network.
            true => privileged_sandbox(&program).map_err(anyhow::Error::from),
            false => Err(anyhow!(
                "needs root (optional: the same faults also run in a sandbox without root)"
            )),
        };
        reports.extend(probe_in(Area::HostsAsRoot, "hosts-as-root", as_root).await);
    }
    reports
}

async fn run_in_sandbox(
    sandbox: Command,
    inside: &str,
    journal: &CleanupJournal,
    stop: &AtomicBool,
) -> anyhow::Result<Vec<ProbeReport>> {
    let mut command = tokio::process::Command::from(sandbox);
    command.args(["doctor", "--inside", inside]).envs(journal.mark());
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // With its own process group, the child does not receive a terminal Ctrl-C. This process kills
    // it instead.
    let child = command.process_group(0).kill_on_drop(true).spawn()?;
    let identity = Identity::of(child.id().unwrap_or_default());
    let mut output = std::pin::pin!(child.wait_with_output());
    let output = tokio::select! {
        output = &mut output => output?,
        () = wait_for_stop(stop) => {
            // Killing the sandbox ends every process in it, which closes its output.
            identity.kill()?;
            output.await?;
            return Ok(Vec::new());
        }
    };
    match serde_json::from_slice(&output.stdout) {
        Ok(reports) => Ok(reports),
        Err(_) => Err(anyhow!(error_output(&output))),
    }
}

async fn wait_for_stop(stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Returns what a node that is confined without namespaces can still do to the machine's files.
pub(crate) fn describe_protection(protection: Protection) -> &'static str {
    match protection {
        Protection::None => "Without Landlock, they can change your files",
        Protection::ExceptTruncation => {
            "Confined nodes can still truncate your files, and change their modes and times"
        }
        Protection::Contents => "Confined nodes can still change the modes and times of your files",
    }
}

pub(super) fn error_output(output: &Output) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; ");
    if stderr.is_empty() { format!("the process ended with {}", output.status) } else { stderr }
}

/// Probes the network faults. Must run in a sandbox.
pub(super) async fn probe_all(area: Area) -> Vec<ProbeReport> {
    let mut hosts = match Hosts::open([N1, N2]).await {
        Ok(hosts) => hosts,
        Err(error @ HostsError::Missing { .. }) => {
            return vec![ProbeReport::of(area, "all", Err(error.into()))];
        }
        Err(error) => {
            let needs = "needs root, and permission to create network namespaces and bridges";
            return vec![ProbeReport::of(area, "all", Err(anyhow!("{error}; {needs}")))];
        }
    };
    let kind = if has_namespaces() { "network namespaces" } else { "loopback addresses" };
    let mut addresses = format!("two {kind}, {} and {}", hosts.address(N1), hosts.address(N2));
    if !has_namespaces() {
        addresses += ", which other users of this machine can reach";
    }
    let mut reports = vec![ProbeReport::of(area, "a network for each node", Ok(addresses))];
    if !has_namespaces() {
        // The proxies do not delay datagrams, with which the other faults are observed.
        let probes = PROBES.into_iter().filter(|(fault, ..)| !["slow", "hold"].contains(fault));
        for (fault, line, _, probe) in probes {
            let result = inject_and_observe(&mut hosts, line, probe).await;
            reports.push(ProbeReport::of(area, fault, result));
        }
        let protection = Protection::of_machine();
        let said = describe_protection(protection).to_owned();
        let result = if protection == Protection::None { Err(anyhow!(said)) } else { Ok(said) };
        reports.push(ProbeReport::of(area, "confine", result));
        return reports;
    }
    for (fault, line, kernel, probe) in PROBES {
        let result = inject_and_observe(&mut hosts, line, probe).await;
        reports.push(ProbeReport::of(area, fault, with_requirement(result, kernel)));
    }
    let result = with_requirement(open_command_host(&hosts).await, "NFT_NAT and NFT_MASQ");
    reports.push(ProbeReport::of(area, "commands", result));
    reports
}

/// Adds the features that the `kernel` needs to a failure, unless a tool is missing.
fn with_requirement(result: ProbeResult, kernel: &str) -> ProbeResult {
    result.map_err(|error| match error.downcast_ref() {
        Some(HostsError::Missing { .. }) => error,
        _ => anyhow!("{error}; the kernel needs {kernel}"),
    })
}

async fn open_command_host(hosts: &Hosts) -> ProbeResult {
    let port = PublishedPort { address: None, port: 8080, is_udp: false, node: N1, target: 80 };
    CommandHost::open(hosts, &[port]).await?;
    Ok("a host for your own tests, with packet counters and a published port".to_owned())
}

/// A function that checks the effect of a fault, using sockets at both ends of a link.
type FaultObserver = fn(&mut LinkEndpoints, &Hosts) -> ProbeResult;

/// For each fault: its name, its schedule step, the kernel features it needs, and the function that
/// observes it.
const PROBES: [(&str, &str, &str, FaultObserver); 7] = [
    ("cut", "cut n1 -> n2", "NF_TABLES_NETDEV and NETFILTER_INGRESS", observe_cut),
    (
        "lose",
        "lose n1 -> n2 at 50%",
        "random numbers in nftables (NFT_NUMGEN)",
        observe_packet_loss,
    ),
    ("half-open", "half-open n1 -> n2", "INET_DIAG_DESTROY", observe_half_open),
    ("slow", "slow n1 -> n2 by 40ms", "NFT_COMPAT and NETFILTER_XT_TARGET_NFQUEUE", observe_delay),
    ("hold", "hold n1 -> n2", "NFT_COMPAT and NETFILTER_XT_TARGET_NFQUEUE", observe_hold),
    ("limit", "limit n1 -> n2 to 200kB/s", "NET_SCH_HTB and NET_CLS_U32", observe_bandwidth_limit),
    ("reset", "reset n1 -> n2", "NFT_REJECT and NFT_LIMIT", observe_reset),
];

async fn inject_and_observe(hosts: &mut Hosts, line: &str, probe: FaultObserver) -> ProbeResult {
    let mut endpoints = LinkEndpoints::open(hosts)?;
    let Action::Link(fault, links) = line.parse()? else { bail!("not a network fault") };
    let injected = hosts.inject(fault, &links).await;
    let observed = match injected {
        Ok(()) => probe(&mut endpoints, hosts),
        Err(error) => Err(error.into()),
    };
    hosts.heal().await?;
    let observed = observed?;
    if endpoints.count_delivered(hosts, 1, ARRIVAL_TIMEOUT, false)? == 0 {
        bail!("{observed}; but no packet arrived after the fault was healed");
    }
    Ok(observed)
}

/// UDP sockets and a TCP connection at both ends of a link.
struct LinkEndpoints {
    near: UdpSocket,
    far: UdpSocket,
    stream: TcpStream,
    accepted: TcpStream,
}

impl LinkEndpoints {
    fn open(hosts: &Hosts) -> anyhow::Result<Self> {
        let bind = |node| hosts.within(node, || UdpSocket::bind((hosts.address(node), 0)));
        let listener = hosts.within(N2, || TcpListener::bind((hosts.address(N2), 0)))??;
        let address = listener.local_addr()?;
        let stream =
            hosts.within(N1, || TcpStream::connect_timeout(&address, ARRIVAL_TIMEOUT))??;
        let (accepted, _) = listener.accept()?;
        for end in [&stream, &accepted] {
            end.set_read_timeout(Some(ARRIVAL_TIMEOUT))?;
        }
        // Once a byte has arrived, a proxy between the ends has set up the connection too.
        (&stream).write_all(b"?")?;
        (&accepted).read_exact(&mut [0])?;
        Ok(LinkEndpoints { near: bind(N1)??, far: bind(N2)??, stream, accepted })
    }

    /// Sends `count` datagrams from n1 to n2, or from n2 to n1 if `reverse` is set. Returns the
    /// number that arrive.
    fn count_delivered(
        &self,
        hosts: &Hosts,
        count: u32,
        timeout: Duration,
        reverse: bool,
    ) -> anyhow::Result<u32> {
        let (from, to) = if reverse { (&self.far, &self.near) } else { (&self.near, &self.far) };
        let (target, mut arrived) = (to.local_addr()?, 0);
        to.set_read_timeout(Some(timeout))?;
        let send = || (0..count).try_for_each(|_| from.send_to(b"?", target).map(drop));
        hosts.within(if reverse { N2 } else { N1 }, send)??;
        while arrived < count && to.recv(&mut [0]).is_ok() {
            arrived += 1;
        }
        Ok(arrived)
    }
}

fn observe_cut(endpoints: &mut LinkEndpoints, hosts: &Hosts) -> ProbeResult {
    let (forward, reverse) = (
        endpoints.count_delivered(hosts, 10, SILENCE_TIMEOUT, false)?,
        endpoints.count_delivered(hosts, 10, ARRIVAL_TIMEOUT, true)?,
    );
    match (forward, reverse) {
        (0, 10) => {
            Ok("10 of 10 packets were dropped, and 0 of 10 in the reverse direction".to_owned())
        }
        _ => Err(anyhow!("{forward} of 10 packets arrived, and {reverse} of 10 in reverse")),
    }
}

fn observe_packet_loss(endpoints: &mut LinkEndpoints, hosts: &Hosts) -> ProbeResult {
    let lost = 100 - endpoints.count_delivered(hosts, 100, SILENCE_TIMEOUT, false)?;
    match lost {
        1..100 => Ok(format!("{lost} of 100 packets were dropped (target: 50%)")),
        _ => Err(anyhow!("{lost} of 100 packets were dropped (target: 50%)")),
    }
}

fn observe_half_open(endpoints: &mut LinkEndpoints, _: &Hosts) -> ProbeResult {
    let gone = endpoints.accepted.read(&mut [0]).is_err();
    endpoints.stream.write_all(b"?")?;
    endpoints.stream.set_read_timeout(Some(SILENCE_TIMEOUT))?;
    let read = endpoints.stream.read(&mut [0]);
    let open = read.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
    match (open, gone) {
        (true, true) => Ok("a connection was half-open: closed at one end only".to_owned()),
        (false, _) => Err(anyhow!(
            "the connection is not half-open: the end that should stay open was closed"
        )),
        (true, false) => Err(anyhow!("`ss -K` did not close its end of the connection")),
    }
}

fn observe_delay(endpoints: &mut LinkEndpoints, hosts: &Hosts) -> ProbeResult {
    let mut times = Vec::new();
    for _ in 0..5 {
        let start = Instant::now();
        if endpoints.count_delivered(hosts, 1, ARRIVAL_TIMEOUT, false)? == 0 {
            bail!("a packet was dropped instead of delayed");
        }
        times.push(start.elapsed());
    }
    times.sort();
    let ms = times[2].as_secs_f64() * 1e3;
    let observed = format!("packets took {ms:.1} ms (target: 40 ms)");
    if ms >= 40.0 { Ok(observed) } else { Err(anyhow!(observed)) }
}

fn observe_hold(endpoints: &mut LinkEndpoints, hosts: &Hosts) -> ProbeResult {
    match endpoints.count_delivered(hosts, 1, SILENCE_TIMEOUT, false)? {
        0 => Ok("a packet was held, and delivery resumed after healing".to_owned()),
        _ => Err(anyhow!("a packet was delivered instead of held")),
    }
}

fn observe_bandwidth_limit(endpoints: &mut LinkEndpoints, _: &Hosts) -> ProbeResult {
    let start = Instant::now();
    let mut received = vec![0; 100_000];
    let LinkEndpoints { stream, accepted, .. } = endpoints;
    std::thread::scope(|scope| -> anyhow::Result<()> {
        let sent = scope.spawn(|| stream.write_all(&vec![0; 100_000]));
        accepted.read_exact(&mut received)?;
        sent.join().unwrap_or(Ok(()))?;
        Ok(())
    })?;
    let ms = start.elapsed().as_secs_f64() * 1e3;
    let observed = format!("100 kB took {ms:.0} ms (target: 200 kB/s)");
    if ms >= 250.0 { Ok(observed) } else { Err(anyhow!(observed)) }
}

fn observe_reset(endpoints: &mut LinkEndpoints, _: &Hosts) -> ProbeResult {
    endpoints.stream.write_all(b"?")?;
    match endpoints.stream.read(&mut [0]) {
        Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => {
            Ok("a connection was reset when the next message was sent on it".to_owned())
        }
        _ => Err(anyhow!("a connection was not reset when the next message was sent on it")),
    }
}
