//go:build ignore

// A model of one lock: tokens grow by one, and only the latest can write. A write returns the previous value.
// Build it with `go build model.go`, and write `model_program = "./model"` in the store file.
package main

import (
	"encoding/json"
	"log"
	"os"
)

// State has the value 0 before the first write, which is what the result null is decoded as.
type State struct {
	Token int `json:"token"`
	Value int `json:"value"`
}

// Request has the type init or step. The outcome of a step is ok, or info if the operation is indeterminate.
type Request struct {
	Type    string `json:"type"`
	State   State  `json:"state"`
	F       string `json:"f"`
	Value   State  `json:"value"`
	Outcome string `json:"outcome"`
	Result  int    `json:"result"`
}

// step returns the states that can follow, or none.
func step(state State, operation Request) []State {
	returns := func(result int) bool { return operation.Outcome == "info" || operation.Result == result }
	switch {
	case operation.F == "acquire" && returns(state.Token+1):
		return []State{{state.Token + 1, state.Value}}
	case operation.F == "write" && operation.Value.Token == state.Token && returns(state.Value):
		return []State{operation.Value}
	case operation.F == "release": // It only ends the lease early.
		return []State{state}
	}
	return []State{}
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for input.More() {
		var request Request
		if err := input.Decode(&request); err != nil {
			log.Fatal(err)
		}
		answer := map[string]any{"states": step(request.State, request)}
		if request.Type == "init" {
			answer = map[string]any{"state": State{}, "reads": []string{"release"}}
		}
		if err := output.Encode(answer); err != nil {
			log.Fatal(err)
		}
	}
}
