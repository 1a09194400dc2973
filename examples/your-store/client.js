// A client for `rashomon test`: reads one JSON operation per line, and prints one JSON result per line.
//
//     rashomon test --store store.toml --client 'node client.js {address}'

async function send(method, key, value) {
  const body = method === "GET" ? undefined : JSON.stringify(value);
  const url = `http://${process.argv[2]}/${key}`;
  // Following a redirect could turn a write into a GET, whose success would acknowledge the write.
  const answer = await fetch(url, { method, body, redirect: "manual", signal: AbortSignal.timeout(800) });
  return [answer.status, await answer.text()];
}

async function perform({ f, key, value }) {
  const method = { read: "GET", write: "PUT", cas: "POST" }[f];
  if (!method) return { type: "fail", error: `there is no operation ${f}` };
  const [status, body] = await send(method, key, value); // For a cas, the value is [old, new].
  if (status === 200) return { type: "ok", value: f === "read" ? JSON.parse(body) : value };
  if (f === "read" && status === 404) return { type: "ok", value: null };
  if (f === "cas" && status === 409) return { type: "mismatch" }; // The key had another value.
  // If your store sends 301 or 302 only without applying a write, they mean `elsewhere` for writes too.
  const redirects = f === "read" ? [301, 302, 307, 308] : [307, 308];
  if (redirects.includes(status)) return { type: "elsewhere", error: `status ${status}` };
  return { type: "info", error: `status ${status}` }; // Indeterminate: it may have taken effect.
}

async function main() {
  const { createInterface } = await import("node:readline");
  for await (const line of createInterface({ input: process.stdin })) {
    const operation = JSON.parse(line);
    // Without a response, the outcome is indeterminate.
    const answer = await perform(operation).catch((error) => ({ type: "info", error: String(error) }));
    console.log(JSON.stringify({ ...answer, in_reply_to: operation.msg_id }));
  }
}

main();
