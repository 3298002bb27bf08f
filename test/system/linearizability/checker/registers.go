package main

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// registers says what registers do. Each is checked alone, so the state is the value of one.
var registers = porcupine.Model{
	Partition: partition,
	Init:      func() any { return int64(0) },
	Step: func(state, input, _ any) (bool, any) {
		value, call := state.(int64), input.(operation)
		if call.Kind == "write" {
			return true, call.Value
		}
		isPossible := call.ReturnNs == nil || call.Found == value
		if call.Kind == "cas" && call.Expected == value {
			return isPossible, call.Value
		}
		return isPossible, value
	},
	DescribeOperation: func(input, _ any) string {
		call := input.(operation)
		found := "?"
		if call.ReturnNs != nil {
			found = fmt.Sprint(call.Found)
		}
		switch call.Kind {
		case "write":
			return fmt.Sprintf("%s = %d", call.Register, call.Value)
		case "cas":
			return fmt.Sprintf("%s: %d -> %d, found %s", call.Register, call.Expected, call.Value, found)
		default:
			return fmt.Sprintf("%s is %s", call.Register, found)
		}
	},
}
