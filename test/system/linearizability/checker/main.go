// Checks with Porcupine whether a history of registers or of keys is linearizable.
//
//	checker HISTORY
//
// Prints "ok", "illegal", or "unknown" if checking takes too long. An illegal history is drawn in HISTORY.html.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeout = 2 * time.Minute

// An operation is a line of the history (test/system/linearizability/operation-recorder.ts).
type operation struct {
	Client   int
	Kind     string
	Register string
	Value    int64
	Expected int64
	Found    int64
	CallNs   int64
	// Set instead of Register in a history of keys. In both versions, 0 stands for an absent key.
	Key             string
	Version         int64
	ExpectedVersion *int64
	Conflict        bool
	Existed         bool
	// Nil if the outcome is unknown: the operation may take effect at any time after the call, or never.
	ReturnNs *int64
}

func main() {
	if len(os.Args) != 2 {
		fail(fmt.Errorf("usage: checker HISTORY"))
	}
	path := os.Args[1]
	operations, err := read(path)
	if err != nil {
		fail(err)
	}
	model := registers
	if len(operations) > 0 && operations[0].Key != "" {
		model = keys
	}
	if err := checkVersions(operations); err != nil {
		fmt.Fprintln(os.Stderr, err)
		fmt.Println("illegal")
		return
	}
	result, info := porcupine.CheckOperationsVerbose(model, history(operations), timeout)
	if result == porcupine.Illegal {
		if err := porcupine.VisualizePath(model, info, path+".html"); err != nil {
			fail(err)
		}
	}
	fmt.Println(map[porcupine.CheckResult]string{
		porcupine.Ok:      "ok",
		porcupine.Illegal: "illegal",
		porcupine.Unknown: "unknown",
	}[result])
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func read(path string) ([]operation, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var operations []operation
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		var each operation
		if err := json.Unmarshal(lines.Bytes(), &each); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, len(operations)+1, err)
		}
		operations = append(operations, each)
	}
	return operations, lines.Err()
}

// partition lets each register or key be checked alone.
func partition(history []porcupine.Operation) [][]porcupine.Operation {
	parts := map[string][]porcupine.Operation{}
	for _, each := range history {
		call := each.Input.(operation)
		name := call.Register + call.Key
		parts[name] = append(parts[name], each)
	}
	var result [][]porcupine.Operation
	for _, part := range parts {
		result = append(result, part)
	}
	return result
}

// history leaves open operations open until the end. It omits those that nobody has seen the value of: whoever can
// order the others can put these last. Each of them would double the number of orders to try. Open writes of keys all
// stay, because an increment or a condition can reveal one without returning its value.
func history(operations []operation) []porcupine.Operation {
	seen := map[int64]bool{}
	var end int64
	for _, each := range operations {
		if each.Kind == "cas" {
			seen[each.Expected] = true
		}
		if each.ReturnNs != nil {
			if each.Kind != "write" {
				seen[each.Found] = true
			}
			end = max(end, *each.ReturnNs)
		}
		end = max(end, each.CallNs)
	}
	var result []porcupine.Operation
	for _, each := range operations {
		returnNs := end + 1
		if each.ReturnNs != nil {
			returnNs = *each.ReturnNs
		} else if each.Key == "" && !seen[each.Value] {
			continue
		}
		result = append(result, porcupine.Operation{
			ClientId: each.Client,
			Input:    each,
			Call:     each.CallNs,
			Return:   returnNs,
		})
	}
	return result
}
