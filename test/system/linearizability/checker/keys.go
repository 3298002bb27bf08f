package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
)

// keyState is one key of the key-value store. An absent key has the value 0, from which an increment starts.
type keyState struct {
	exists bool
	value  int64
	// The greatest version that a client has seen of this key. A deletion keeps it.
	version int64
	// An open write has given the key a greater version, which no client has seen yet.
	isNewer bool
}

// keys specifies get, set, increment and delete for keys that never expire.
var keys = porcupine.Model{
	Partition: partition,
	Init:      func() any { return keyState{} },
	Step: func(state, input, _ any) (bool, any) {
		return stepKey(state.(keyState), input.(operation))
	},
	DescribeOperation: func(input, _ any) string {
		call := input.(operation)
		text := fmt.Sprintf("%s %s", call.Kind, call.Key)
		if call.Kind == "set" || call.Kind == "increment" {
			text += fmt.Sprintf(" %d", call.Value)
		}
		if call.ExpectedVersion != nil {
			text += fmt.Sprintf(" if @%d", *call.ExpectedVersion)
		}
		switch {
		case call.ReturnNs == nil:
			return text + ": ?"
		case call.Conflict:
			return text + ": conflict"
		case call.Kind == "delete":
			return fmt.Sprintf("%s: %t", text, call.Existed)
		case call.Kind == "set":
			return fmt.Sprintf("%s: @%d", text, call.Version)
		default:
			return fmt.Sprintf("%s: %d @%d", text, call.Found, call.Version)
		}
	},
}

func stepKey(state keyState, call operation) (bool, keyState) {
	isOpen := call.ReturnNs == nil
	if !state.satisfies(call.ExpectedVersion) {
		return isOpen || call.Conflict, state
	}
	if call.Conflict {
		return false, state
	}
	switch call.Kind {
	case "get":
		return state.read(call)
	case "delete":
		return isOpen || call.Existed == state.exists, keyState{version: state.version}
	case "increment":
		isPossible, next := state.write(call, state.value+call.Value)
		return isPossible && (isOpen || call.Found == next.value), next
	default:
		return state.write(call, call.Value)
	}
}

// Clients expect only versions that they have seen, so an unseen version satisfies no condition.
func (state keyState) satisfies(expected *int64) bool {
	switch {
	case expected == nil:
		return true
	case *expected == 0:
		return !state.exists
	default:
		return state.exists && !state.isNewer && state.version == *expected
	}
}

func (state keyState) read(call operation) (bool, keyState) {
	if !state.exists {
		return call.Version == 0, state
	}
	hasVersion := call.Version == state.version
	if state.isNewer {
		hasVersion = call.Version > state.version
	}
	return hasVersion && call.Found == state.value, keyState{exists: true, value: state.value, version: call.Version}
}

func (state keyState) write(call operation, value int64) (bool, keyState) {
	if call.ReturnNs == nil {
		return true, keyState{exists: true, value: value, version: state.version, isNewer: true}
	}
	return call.Version > state.version, keyState{exists: true, value: value, version: call.Version}
}

// checkVersions checks what the model of a single key cannot: the versions of all keys are unique and follow real time.
func checkVersions(operations []operation) error {
	writes := slices.DeleteFunc(slices.Clone(operations), func(each operation) bool {
		return each.Kind == "get" || each.Version == 0
	})
	slices.SortFunc(writes, func(a, b operation) int { return cmp.Compare(a.Version, b.Version) })
	var lastCallNs int64
	for index, each := range writes {
		if index > 0 && each.Version == writes[index-1].Version {
			return fmt.Errorf("two writes have version %d", each.Version)
		}
		if *each.ReturnNs < lastCallNs {
			return fmt.Errorf("a write after version %d has a lower version", each.Version)
		}
		lastCallNs = max(lastCallNs, each.CallNs)
	}
	return nil
}
