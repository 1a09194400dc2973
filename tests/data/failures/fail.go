// Fails in the way that its argument names. See record.py.
package main

import (
	"fmt"
	"log"
	"os"
)

func save() error {
	return os.WriteFile("/dev/full", []byte("entry"), 0o600)
}

func main() {
	var entries []int
	var terms map[string]int
	var last *int
	switch os.Args[1] {
	case "runtime-nil":
		fmt.Println(*last)
	case "runtime-index":
		fmt.Println(entries[len(os.Args)])
	case "runtime-map":
		terms["n1"] = 1
	case "runtime-after-error":
		log.Print(save())
		fmt.Println(*last)
	case "reported-panic":
		panic(fmt.Errorf("cannot save: %w", save()))
	case "reported-log":
		log.Fatal(save())
	case "reported-read":
		_, err := os.ReadFile("/proc/self/mem")
		log.Fatal(err)
	case "unfamiliar-panic":
		panic(fmt.Sprintf("commit index %d is beyond the log's end", os.Getpid()))
	case "unfamiliar-log":
		log.Fatal("two leaders in term 7")
	case "unfamiliar-after-error":
		log.Print("retrying: ", save())
		panic("slot is already taken")
	}
}
