//go:build ignore

// A model of one lock: each acquire increments the fencing token, and only the latest token can write.
// A write returns the previous value.
// Build it with `go build model.go`, and set `model_program = "./model"` in the store file.
package main

import (
	"encoding/json"
	"log"
	"os"
)

// State is the state of one lock. Value is 0 before the first write, because a null result decodes as 0.
type State struct {
	Token int `json:"token"`
	Value int `json:"value"`
}

// Request is a message from the checker. Type is init or step. Outcome is ok, or info for an indeterminate operation.
type Request struct {
	Type    string `json:"type"`
	State   State  `json:"state"`
	F       string `json:"f"`
	Value   State  `json:"value"`
	Outcome string `json:"outcome"`
	Result  int    `json:"result"`
}

// step returns the possible next states, or none if the result is illegal.
func step(state State, operation Request) []State {
	returns := func(result int) bool { return operation.Outcome == "info" || operation.Result == result }
	switch {
	case operation.F == "acquire" && returns(state.Token+1):
		return []State{{state.Token + 1, state.Value}}
	case operation.F == "write" && operation.Value.Token == state.Token && returns(state.Value):
		return []State{operation.Value}
	case operation.F == "release": // A release only ends the lease early.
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
