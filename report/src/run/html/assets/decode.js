// The operations out of the page: base64, gzip, JSON, and columns of differences (encode.rs).

export const UNKNOWN = -Infinity;
// Unlike a failed operation, a failed execution of a command is a violation.
export const FAILED_EXECUTION = 3;

export async function decode(base64) {
  return expand(await decompress(base64));
}

export async function decompress(base64) {
  const packed = new Blob([fromBase64(base64)]).stream();
  const json = new Response(packed.pipeThrough(new DecompressionStream("gzip")));
  return JSON.parse(await json.text());
}

function fromBase64(base64) {
  if (Uint8Array.fromBase64) return Uint8Array.fromBase64(base64);
  const binary = atob(base64);
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < binary.length; i++) bytes[i] = binary.charCodeAt(i);
  return bytes;
}

// Columns as the timeline uses them: one entry per operation, names looked up on demand.
export function expand(columns) {
  const { took, process, f, key, node, outcome, label, functions, keys, nodes } = columns;
  const from = sums(columns.from);
  const count = from.length;
  const id = sums(columns.id);
  const executions = columns.executions ?? [];
  const firstExecution = count - executions.length;
  // UNKNOWN where nobody knows. A command that ran before the workload has negative times.
  const to = new Float64Array(count);
  // 0 ok, 1 fail, 2 info.
  const outcomes = new Uint8Array(count);
  // The outcome, or FAILED_EXECUTION: where several share a pixel, the greatest wins.
  const severity = new Uint8Array(count);
  for (let i = 0; i < count; i++) {
    to[i] = took[i] < 0 ? UNKNOWN : from[i] + took[i];
    outcomes[i] = outcome.charCodeAt(i) - 48;
    severity[i] = i >= firstExecution && outcomes[i] === 1 ? FAILED_EXECUTION : outcomes[i];
  }
  const ops = {
    count,
    id,
    line: sums(columns.line),
    from,
    to,
    process: new Float64Array(process),
    outcome: outcomes,
    severity,
    label,
    f: (i) => functions[f[i]],
    key: (i) => keys[key[i]],
    node: (i) => nodes[node[i]],
    error: (i) => columns.errors[columns.error[i]],
    // The tests and output of a row that is an execution of a command.
    execution: (i) => executions[i - firstExecution],
    areExecutions: count > 0 && firstExecution === 0,
  };
  // By invocation. Most histories are, but nothing promises it.
  ops.order = new Int32Array(count);
  for (let i = 0; i < count; i++) ops.order[i] = i;
  if (!isSorted(from)) ops.order.sort((a, b) => from[a] - from[b] || a - b);
  // Numbers mostly ascend, too; a map of a million takes a second to make.
  ops.rowOf = isSorted(id) ? { get: (wanted) => search(id, wanted) } : new Map(Array.from(id, (id, i) => [id, i]));
  return ops;
}

function sums(differences) {
  const all = new Float64Array(differences.length);
  for (let i = 0, sum = 0; i < all.length; i++) all[i] = sum += differences[i];
  return all;
}

function isSorted(numbers) {
  for (let i = 1; i < numbers.length; i++) if (numbers[i] < numbers[i - 1]) return false;
  return true;
}

// The place of a number among ascending ones.
function search(numbers, wanted) {
  let low = 0;
  let high = numbers.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (numbers[middle] < wanted) low = middle + 1;
    else high = middle;
  }
  return numbers[low] === wanted ? low : undefined;
}

export const OUTCOMES = ["ok", "fail", "info"];
export const OUTCOME_WORDS = ["ok", "failed", "indeterminate"];
