// Readers for the files that benches/check.py also gives to `rashomon check`.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"
)

// readers load histories for the model `text`.
var readers = map[string]func(path string) []porcupine.Operation{
	"events":     func(path string) []porcupine.Operation { return readEvents(path, parseJSON) },
	"log":        func(path string) []porcupine.Operation { return readEvents(path, parseLog) },
	"operations": readOperations,
}

// event is an invocation or a completion.
type event struct {
	Process    int
	Type, F    string
	Key, Value any
}

func toText(value any) string {
	switch value := value.(type) {
	case nil:
		return ""
	case string:
		return value
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64)
	}
	return fmt.Sprint(value)
}

func parseJSON(line []byte) (parsed event) {
	check(json.Unmarshal(line, &parsed))
	return parsed
}

var kvLine = regexp.MustCompile(`^\{:process (\d+), :type :(\w+), :f :(\w+), :key "(.*)", :value (?:nil|"(.*)")\}$`)

// parseLog parses a line of a key-value history or an etcd log in Porcupine's test data.
func parseLog(line []byte) event {
	if match := kvLine.FindStringSubmatch(string(line)); match != nil {
		return event{Process: toNumber(match[1]), Type: match[2], F: match[3], Key: match[4], Value: match[5]}
	}
	// For example, "INFO jepsen.util - 1 :ok :cas [0 3]".
	words := strings.Fields(string(line))
	if len(words) < 7 {
		check(fmt.Errorf("not a line of Porcupine's test data: %s", line))
	}
	parsed := event{Process: toNumber(words[3]), Type: words[4][1:], F: words[5][1:]}
	if len(words) == 8 {
		parsed.Value = []any{strings.TrimPrefix(words[6], "["), strings.TrimSuffix(words[7], "]")}
	} else if words[6] != "nil" {
		parsed.Value = words[6]
	}
	return parsed
}

func toNumber(digits string) int {
	number, err := strconv.Atoi(digits)
	check(err)
	return number
}

// readEvents pairs the events on the lines of a file, whose order gives their times. As in Porcupine's tests, a failed
// compare-and-set shows that the value differed.
func readEvents(path string, parse func(line []byte) event) []porcupine.Operation {
	file, err := os.Open(path)
	check(err)
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<30)
	var history []porcupine.Operation
	pending := make(map[int]int)
	for position := int64(0); lines.Scan(); position++ {
		next := parse(lines.Bytes())
		if next.Type == "invoke" {
			pending[next.Process] = len(history)
			history = append(history, invocation(next, position))
			continue
		}
		operation := &history[pending[next.Process]]
		input := operation.Input.(textOp)
		switch {
		case next.Type == "ok":
			result := toText(next.Value)
			operation.Output, operation.Return = &result, position
		case next.Type == "fail" && input.F == "cas":
			input.F = "failed-cas"
			operation.Input, operation.Return = input, position
		case next.Type == "fail":
			// A read without a result is legal in every state, and has no effect.
			input.F = "read"
			operation.Input, operation.Return = input, position
		}
	}
	check(lines.Err())
	return history
}

// invocation returns the operation that `call` starts, as an indeterminate one.
func invocation(call event, position int64) porcupine.Operation {
	input := textOp{F: call.F, Key: toText(call.Key)}
	if pair, isPair := call.Value.([]any); isPair {
		input.Expected, input.Value = toText(pair[0]), toText(pair[1])
	} else {
		input.Value = toText(call.Value)
	}
	return porcupine.Operation{
		ClientId: call.Process, Input: input, Call: position, Output: (*string)(nil), Return: math.MaxInt64,
	}
}

// readOperations reads what json.Marshal writes for a slice of porcupine.Operation.
func readOperations(path string) []porcupine.Operation {
	bytes, err := os.ReadFile(path)
	check(err)
	var records []struct {
		ClientId     int
		Input        struct{ Op, Key, Value string }
		Output       struct{ Value string }
		Call, Return int64
	}
	check(json.Unmarshal(bytes, &records))
	history := make([]porcupine.Operation, len(records))
	for index := range records {
		record := &records[index]
		input := textOp{F: record.Input.Op, Key: record.Input.Key, Value: record.Input.Value}
		history[index] = porcupine.Operation{
			ClientId: record.ClientId, Input: input, Call: record.Call, Output: &record.Output.Value, Return: record.Return,
		}
	}
	return history
}
