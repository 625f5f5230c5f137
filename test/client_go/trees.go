package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// tree is an object as untyped JSON.
type tree = map[string]any

func treeOf(object any) tree {
	var result tree
	must(0, json.Unmarshal(must(json.Marshal(object)), &result))
	return result
}

// missing returns the paths of the scalars in `sent` that `got` lacks. A list in `got` may have additional items.
func missing(sent, got any, path string) []string {
	var paths []string
	switch sent := sent.(type) {
	case tree:
		other, _ := got.(tree)
		for _, key := range slices.Sorted(maps.Keys(sent)) {
			paths = append(paths, missing(sent[key], other[key], path+"."+key)...)
		}
	case []any:
		others, _ := got.([]any)
		for index, item := range sent {
			at := fmt.Sprintf("%s[%d]", path, index)
			closest := missing(item, nil, at)
			for _, other := range others {
				if lacking := missing(item, other, at); len(lacking) < len(closest) {
					closest = lacking
				}
			}
			paths = append(paths, closest...)
		}
	case nil:
	default:
		if sent != got {
			paths = append(paths, path)
		}
	}
	return paths
}

// scalars returns the paths of all scalars in the value.
func scalars(value any, path string) []string {
	return missing(value, nil, path)
}
