// The filter's small language: `key:x1,x2 f:read type:failed lat>50ms during:partition !node:n3 text`.
// All terms must hold; a comma means "or", a `!` "not"; a bare word is looked for in all that the page shows.

import { SAID } from "./cluster.js";
import { OUTCOME_WORDS, UNKNOWN } from "./decode.js";
import { processName } from "./lanes.js";

const UNITS = { us: 1, "µs": 1, ms: 1e3, s: 1e6 };
// Text in quotes, which stays, or a name of two words.
const NAME = /"[^"]*"|(?<=^|[\s!])(?:(process|key|node|fault|term|line|element) +(?=[^\s:<>]+(?:\s|$))|(final reader \d+))/g;
export const FIELDS = "key, process, f, type, node, lat, during, term, line, is";

// A test on operations, or what is wrong with the text. `world` knows operations and faults.
export function parseFilter(text, world) {
  const tests = [];
  // The page names things as in `process 22`.
  const fielded = text.replace(/\bcas \[(\S+) (\S+)\]/g, 'cas:"$1 -> $2"').replace(NAME, (whole, field, reader) => (field ? `${field}:` : reader ? `process:"${reader}"` : whole));
  for (const word of fielded.match(/(?:"[^"]*"|\S)+/g) ?? []) {
    const not = word.startsWith("!");
    const test = parseTerm(not ? word.slice(1) : word, world);
    if (typeof test === "string") return { error: test };
    tests.push(not ? (i) => !test(i) : test);
  }
  return { test: tests.length === 0 ? null : (i) => tests.every((test) => test(i)) };
}

function parseTerm(term, world) {
  if (/^lat(ency)?[<>:]/.test(term)) return latency(term, world);
  const [, field, values] = /^([a-z]+):(.+)$/s.exec(term) ?? [];
  if (Object.hasOwn(FIELD_TESTS, field)) {
    const tests = (values.match(/(?:"[^"]*"|[^,])+/g) ?? []).map((value) => FIELD_TESTS[field](value, world));
    // A list of keys may name one that no operation has. Any other unknown value is a mistake.
    const mistake = tests.find((test) => typeof test === "string");
    if (mistake && field !== "key") return mistake;
    const understood = tests.filter((test) => typeof test !== "string");
    return understood.length > 0 ? (i) => understood.some((test) => test(i)) : (tests[0] ?? `${field}: needs a value`);
  }
  const unknown = field ? `unknown field ${field}; expected one of ${FIELDS}` : `nothing on this timeline has “${term}”`;
  return anywhere(term, world, unknown);
}

// `test` if some operation passes it, and else `problem`.
function known({ ops }, test, problem) {
  return ops.order.some(test) ? test : problem;
}

// Whether `name` is `value`, which may be in quotes.
const isNamed = (name, value) => name === value || `"${name}"` === value;

const having = (noun, of) => (value, world) =>
  known(world, (i) => isNamed(of(world.ops, i), value), `no operation has the ${noun} “${value}”`);

function ofProcess(value, world) {
  const { ops, lanes } = world;
  const test = (i) =>
    String(ops.process[i]) === value || isNamed(processName(world, ops.process[i]), value) || lanes.names[lanes.of[i]] === `process ${value}`;
  return known(world, test, `no operation has the process “${value}”`);
}

function ofType(value, { ops, outcomes }) {
  const ofExecutions = ["passed", "failed", "unavailable"];
  const outcome = Math.max(...[outcomes, OUTCOME_WORDS, ofExecutions].map((words) => words.indexOf(value.toLowerCase())));
  return outcome < 0 ? `unknown type ${value}; expected one of ${OUTCOME_WORDS.join(", ")}` : (i) => ops.outcome[i] === outcome;
}

// Whether an operation was under way while such a fault stood, by kind or number; `fault` is any.
function during(value, { ops, faults }) {
  const wanted = faults.filter((fault) => ["fault", fault.kind, fault.name, String(fault.id)].includes(value.toLowerCase()));
  if (wanted.length === 0) {
    const names = [...new Set(faults.map((fault) => fault.name))].join(", ");
    return `this timeline has no fault “${value}”${names && `, only ${names}`}`;
  }
  return (i) => wanted.some((fault) => overlaps(ops, i, fault));
}

function overlaps(ops, i, { from, to }) {
  return (ops.to[i] === UNKNOWN || from <= ops.to[i]) && ops.from[i] <= (to ?? Infinity);
}

// The operations at a node while its lane has one of the stretches that `select` returns, or else `problem`.
function atNode({ ops, nodes }, select, problem) {
  const stretches = new Map(nodes.map((node) => [node.name, select(node)]));
  if ([...stretches.values()].every((list) => list.length === 0)) return problem;
  return (i) => stretches.get(ops.node(i))?.some((stretch) => overlaps(ops, i, stretch)) ?? false;
}

function inTerm(value, world) {
  return atNode(world, (node) => node.leads.filter(({ term }) => String(term) === value), `no leader has the term “${value}”`);
}

// A word on the lanes of the nodes.
function ofNodeLane(word, world) {
  const isSaid = ({ condition }) => (SAID[condition] ?? "").split(" ").at(-1) === word;
  return atNode(world, (node) => (word === "leader" ? node.leads : node.spells.filter(isSaid)), "");
}

function ofViolationOnly(value, { shown }) {
  if (!["violation", "counterexample"].includes(value.toLowerCase())) return `unknown filter is:${value}; expected is:violation`;
  return shown.size > 0 ? (i) => shown.has(i) : "this timeline has no counterexample";
}

const FIELD_TESTS = {
  key: having("key", (ops, i) => ops.key(i)),
  f: having("function", (ops, i) => ops.f(i)),
  function: having("function", (ops, i) => ops.f(i)),
  node: having("node", (ops, i) => ops.node(i)),
  line: having("line", (ops, i) => String(ops.line[i])),
  element: (value, world) =>
    known(world, (i) => world.ops.label[i].split(/[\s[\]]/).includes(value), `no operation has the element “${value}”`),
  cas: having("cas", (ops, i) => ops.label[i].replace(/^cas /, "")),
  p: ofProcess,
  process: ofProcess,
  type: ofType,
  outcome: ofType,
  is: ofViolationOnly,
  during,
  fault: during,
  term: inTerm,
};

function latency(term, { ops, timed }) {
  const [, sign, number, unit] = /^lat(?:ency)?([<>])(\d+(?:\.\d+)?)(us|µs|ms|s)?$/.exec(term) ?? [];
  if (timed !== true && (!sign || unit)) return "these times have no unit; write the latency filter like lat>50";
  if (timed === true && !unit) return "invalid latency filter; write it like lat>50ms or lat<2s";
  const limit = Number(number) * (UNITS[unit] ?? 1);
  const took = (i) => ops.to[i] - ops.from[i];
  return (i) => ops.to[i] !== UNKNOWN && (sign === ">" ? took(i) > limit : took(i) < limit);
}

// A word without a field: an outcome, a fault, a name, or a part of an operation's text.
function anywhere(term, world, problem) {
  const { ops, shown, lanes, faults } = world;
  const word = term.toLowerCase();
  const has = (text) => text.toLowerCase().includes(word);
  const isPrinted = (execution) => execution !== undefined && (has(execution.output) || execution.failed.some(has));
  const inName = (i) => !/^\d+$/.test(word) && [processName(world, ops.process[i]), lanes.names[lanes.of[i]]].some(has);
  const inText = (i) =>
    ops.key(i) === term || ops.node(i) === term || [ops.label[i], ops.error(i), shown.get(i) ?? ""].some(has) ||
    inName(i) || (!/\d$/.test(word) && has(ops.key(i) ?? "")) || isPrinted(ops.execution(i));
  const meanings = /^\d+$/.test(word) ? [] : [ofType, during, ofViolationOnly, ofNodeLane];
  const meaning = meanings.map((of) => of(word, world)).find((test) => typeof test !== "string");
  const described = /^\d+$/.test(word) ? [] : faults.filter((fault) => has(fault.words));
  const inFaults = described.length > 0 ? (i) => described.some((fault) => overlaps(ops, i, fault)) : problem;
  return meaning ?? known(world, inText, inFaults);
}
