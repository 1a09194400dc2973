// Fails in the way that its argument names. See record.py.
const fs = require("node:fs");
const net = require("node:net");

const save = () => fs.writeFileSync("/dev/full", "entry");

// Fetches from a server of its own, which sends `response` and closes the connection.
function fetchBroken(response) {
  const server = net.createServer((socket) => socket.once("data", () => socket.end(response)));
  server.listen(0, "127.0.0.1", async () => {
    await (await fetch(`http://127.0.0.1:${server.address().port}`)).text();
  });
}

switch (process.argv[2]) {
  case "runtime-undefined":
    process.argv[5].trim();
    break;
  case "runtime-buffer":
    Buffer.alloc(2).readUInt32BE(0);
    break;
  case "runtime-offset":
    Buffer.alloc(8).readUInt32BE(6);
    break;
  case "runtime-view":
    new DataView(new ArrayBuffer(2)).getUint32(0);
    break;
  case "reported-write":
    save();
    break;
  case "reported-promise":
    fs.promises.writeFile("/dev/full", "entry");
    break;
  case "reported-cause":
    try {
      save();
    } catch (cause) {
      throw new Error("cannot save", { cause });
    }
    break;
  case "unfamiliar-fetch":
    fetchBroken("");
    break;
  case "unfamiliar-fetch-body":
    fetchBroken("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut");
    break;
  case "unfamiliar-error":
    throw new Error(`commit index ${process.pid} is beyond the log's end`);
}
