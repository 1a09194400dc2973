//go:build ignore

// A workload: each client takes one of eight locks, writes a few times with its token, and releases it.
// Build it with `go build workload.go`, and set `program = "./workload"` in the store file.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
)

// Message is a line from the harness. Type is init, next, or an operation's outcome: ok, fail or info.
type Message struct {
	Type   string `json:"type"`
	Seed   uint64 `json:"seed"`
	Client int    `json:"client"`
	F      string `json:"f"`
	Key    string `json:"key"`
	Result int    `json:"result"`
}

type Operation struct {
	F     string         `json:"f"`
	Key   string         `json:"key"`
	Value map[string]int `json:"value"`
}

type Lock struct {
	key   string
	token int
}

func next(lock Lock, isHeld bool, unique int, random *rand.Rand) Operation {
	switch {
	case !isHeld:
		return Operation{F: "acquire", Key: fmt.Sprint("x", random.Intn(8))}
	case random.Float64() < 0.8:
		return Operation{"write", lock.key, map[string]int{"token": lock.token, "value": unique}}
	}
	return Operation{"release", lock.key, map[string]int{"token": lock.token}}
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	held, random := map[int]Lock{}, rand.New(rand.NewSource(0))
	for number := 0; input.More(); number++ {
		var message Message
		if err := input.Decode(&message); err != nil {
			log.Fatal(err)
		}
		switch {
		case message.Type == "init":
			random.Seed(int64(message.Seed))
		case message.Type == "next": // Only this message needs a response.
			lock, isHeld := held[message.Client]
			if err := output.Encode(next(lock, isHeld, number, random)); err != nil {
				log.Fatal(err)
			}
		case message.F == "acquire" && message.Type == "ok":
			held[message.Client] = Lock{message.Key, message.Result}
		case message.F == "release" || message.Type != "ok":
			delete(held, message.Client)
		}
	}
}
