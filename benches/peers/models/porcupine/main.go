// Measures Porcupine on a history, using Go versions of the models in ../src/models.rs.
//
// `porcupine WORKLOAD FILE` prints the same JSON as `bench-models --measure`. `porcupine events|log|operations FILE`
// only checks a history of registers or strings, and exits like `rashomon check`: with 0 if it is valid, and 1 if not.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/anishathalye/porcupine"
)

type op struct {
	F     string  `json:"f"`
	Key   int     `json:"key"`
	Value uint64  `json:"value"`
	Tail  *uint64 `json:"tail"`
}

type record[Op, Ret any] struct {
	Client int   `json:"client"`
	Call   int64 `json:"call"`
	Ret    int64 `json:"ret"`
	Op     Op    `json:"op"`
	Out    Ret   `json:"out"` // nil if the operation is indeterminate
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
}

func single(out []uint64, value uint64) bool { return out == nil || len(out) == 1 && out[0] == value }

var register = porcupine.Model{
	Init: func() interface{} { return uint64(0) },
	Step: func(state, input, output interface{}) (bool, interface{}) {
		o, out := input.(op), output.([]uint64)
		if o.F == "get" {
			return single(out, state.(uint64)), state
		}
		return true, o.Value
	},
}

func equalLists(a, b []uint64) bool {
	if len(a) != len(b) {
		return false
	}
	for index := range a {
		if a[index] != b[index] {
			return false
		}
	}
	return true
}

func equal(a, b interface{}) bool { return equalLists(a.([]uint64), b.([]uint64)) }

// hash is FNV-1a over 64-bit words.
func hash(state interface{}) uint64 {
	h := uint64(14695981039346656037)
	for _, value := range state.([]uint64) {
		h = (h ^ value) * 1099511628211
	}
	return h
}

func with(list []uint64, value uint64) []uint64 { return append(list[:len(list):len(list)], value) }

func partition[Key comparable](key func(input any) Key) func([]porcupine.Operation) [][]porcupine.Operation {
	return func(history []porcupine.Operation) [][]porcupine.Operation {
		parts := make(map[Key][]porcupine.Operation)
		for _, o := range history {
			parts[key(o.Input)] = append(parts[key(o.Input)], o)
		}
		var all [][]porcupine.Operation
		for _, part := range parts {
			all = append(all, part)
		}
		return all
	}
}

var kv = porcupine.Model{
	Partition: partition(func(input any) int { return input.(op).Key }),
	Init:      func() interface{} { return []uint64{} },
	Step: func(state, input, output interface{}) (bool, interface{}) {
		o, out, list := input.(op), output.([]uint64), state.([]uint64)
		switch o.F {
		case "put":
			return true, []uint64{o.Value}
		case "append":
			return true, with(list, o.Value)
		}
		return out == nil || equalLists(out, list), state
	},
	Equal: equal,
	Hash:  hash,
}

var queue = porcupine.Model{
	Init: func() interface{} { return []uint64{} },
	Step: func(state, input, output interface{}) (bool, interface{}) {
		o, out, items := input.(op), output.([]uint64), state.([]uint64)
		switch {
		case o.F == "put":
			return true, with(items, o.Value)
		case len(items) == 0:
			return len(out) == 0, state
		}
		return single(out, items[0]), items[1:]
	},
	Equal: equal,
	Hash:  hash,
}

type tip struct{ tail, hash uint64 }

var stream = porcupine.Model{
	Init: func() interface{} { return tip{} },
	Step: func(state, input, output interface{}) (bool, interface{}) {
		o, out, now := input.(op), output.([]uint64), state.(tip)
		if o.F == "append" {
			if o.Tail != nil && *o.Tail != now.tail {
				return len(out) == 0, state
			}
			now = tip{now.tail + 1, (now.hash ^ o.Value) * 1099511628211}
		}
		return out == nil || equalLists(out, []uint64{now.tail, now.hash}), now
	},
}

type textOp struct{ F, Key, Value, Expected string }

// text is the model of ../src/test_data.rs.
var text = porcupine.Model{
	Partition: partition(func(input any) string { return input.(textOp).Key }),
	Init:      func() interface{} { return "" },
	Step: func(state, input, output interface{}) (bool, interface{}) {
		o, out, now := input.(textOp), output.(*string), state.(string)
		switch {
		case o.F == "read" || o.F == "get":
			return out == nil || *out == now, state
		case o.F == "failed-cas":
			return o.Expected != now, state
		case o.F == "cas" && o.Expected != now:
			return out == nil, state
		case o.F == "append":
			return true, now + o.Value
		}
		return true, o.Value
	},
	Hash: func(state interface{}) uint64 {
		h := fnv.New64a()
		h.Write([]byte(state.(string)))
		return h.Sum64()
	},
}

func load[Op, Ret any](path string) []porcupine.Operation {
	file, err := os.Open(path)
	check(err)
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<30)
	var history []porcupine.Operation
	for lines.Scan() {
		var r record[Op, Ret]
		check(json.Unmarshal(lines.Bytes(), &r))
		history = append(history, porcupine.Operation{
			ClientId: r.Client, Input: r.Op, Call: r.Call, Output: r.Out, Return: r.Ret,
		})
	}
	check(lines.Err())
	return history
}

// cpu returns the CPU time of all threads, in seconds.
func cpu() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func resident(name string) (bytes uint64) {
	status, err := os.ReadFile("/proc/self/status")
	check(err)
	for _, line := range strings.Split(string(status), "\n") {
		if strings.HasPrefix(line, name) {
			_, err := fmt.Sscan(line[len(name):], &bytes)
			check(err)
		}
	}
	return bytes << 10
}

func main() {
	if len(os.Args) != 3 {
		check(errors.New("usage: porcupine WORKLOAD FILE, or porcupine events|log|operations FILE"))
	}
	if read, found := readers[os.Args[1]]; found {
		if !porcupine.CheckOperations(text, read(os.Args[2])) {
			os.Exit(1)
		}
		return
	}
	var steps atomic.Uint64
	models := map[string]porcupine.Model{"register": register, "kv": kv, "queue": queue, "stream": stream}
	model, read := models[os.Args[1]], load[op, []uint64]
	if os.Args[1] == "text" {
		model, read = text, load[textOp, *string]
		model.Step = func(state, input, output interface{}) (bool, interface{}) {
			steps.Add(1)
			return text.Step(state, input, output)
		}
	}
	history := read(os.Args[2])
	// Resets the peak, which would otherwise be that of loading the history.
	check(os.WriteFile("/proc/self/clear_refs", []byte("5"), 0))
	before, began := resident("VmRSS:"), cpu()
	valid := porcupine.CheckOperations(model, history)
	seconds, most := cpu()-began, resident("VmHWM:")
	if most < before {
		most = before
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"seconds": seconds, "process_seconds": began + seconds, "bytes": most - before, "is_valid": valid, "steps": steps.Load(),
	}))
}
