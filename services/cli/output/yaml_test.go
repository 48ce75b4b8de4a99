package output

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/admin/browse"
)

func TestYAMLMeansTheSameAsJSON(t *testing.T) {
	text := rapid.OneOf(rapid.StringN(0, 30, -1), rapid.SampledFrom([]string{"no", "Null", "1e3", "2026-01-01", "a: b", "\u202e", "\U000e0041"}))
	rapid.Check(t, func(t *rapid.T) {
		encoded, err := Marshal(rapid.SliceOfN(rapid.MapOfN(text, rapid.SliceOfN(rapid.Ptr(text, true), 0, 3), 0, 3), 0, 3).Draw(t, "value"))
		converted, convertErr := AppendYAML(nil, encoded)
		var want, got any
		if err := errors.Join(err, convertErr, json.Unmarshal(encoded, &want), yaml.Unmarshal(converted, &got)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s became\n%s%v", encoded, converted, err)
		}
		if both := strings.ReplaceAll(string(encoded)+string(converted), "\n", ""); browse.Escape(both) != both {
			t.Fatalf("%q is not safe for a terminal", both)
		}
	})
}
