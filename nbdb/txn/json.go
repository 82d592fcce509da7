package txn

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// UnmarshalJSON restores the value forms that the package comment lists.
func (c *ColumnChange) UnmarshalJSON(data []byte) error {
	type plain ColumnChange // lacks this method, which would otherwise call itself
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	if err := d.Decode((*plain)(c)); err != nil {
		return err
	}

	for _, value := range []*any{&c.Old, &c.New} {
		var err error
		switch (*value).(type) {
		case json.Number:
			*value, err = convertValue[int](*value)
		case []any:
			*value, err = convertValue[[]string](*value)
		case map[string]any:
			*value, err = convertMap(*value)
		}
		if err != nil {
			return fmt.Errorf("column %s: %w", c.Column, err)
		}
	}
	return nil
}

func convertMap(value any) (any, error) {
	if pairs, err := convertValue[map[string]string](value); err == nil {
		return pairs, nil
	}
	return convertValue[map[string]int](value)
}

func convertValue[T any](value any) (converted T, err error) {
	data, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(data, &converted)
	}
	return converted, err
}
