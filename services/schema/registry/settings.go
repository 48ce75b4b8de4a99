package registry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/acl"
)

const (
	levelField = "compatibilityLevel"

	modeReadWrite, modeImport  = "READWRITE", "IMPORT"
	modeReadOnly, modeOverride = "READONLY", "READONLY_OVERRIDE"
)

var (
	levels = []string{"NONE", "BACKWARD", "FORWARD", "FULL", "BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE"}
	modes  = []string{modeReadWrite, modeReadOnly, modeOverride, modeImport}
	// configFields are the other fields of a config, each with the characters that its JSON can begin with.
	configFields = map[string]string{
		"alias": `"`, "compatibilityGroup": `"`, "normalize": "tf", "validateFields": "f", "validateRules": "tf",
		"defaultMetadata": "{", "overrideMetadata": "{", "defaultRuleSet": "{", "overrideRuleSet": "{",
	}
)

// config returns the fields that apply to a subject: its own, the registry's, and the default level.
func (s *State) config(subject string) object {
	merged := object{levelField: []byte(`"BACKWARD"`)}
	for _, name := range []string{"", subject} {
		for field, value := range s.settings[key{Type: configKey, Subject: name}] {
			if string(value) != "null" {
				merged[field] = value
			}
		}
	}
	return merged
}

func (c *call) getConfig() (any, error) {
	own := c.settings[key{Type: configKey, Subject: c.subject}]
	shown := maps.Clone(own)
	if c.subject == "" || c.flag("defaultToGlobal") {
		shown = c.config(c.subject)
	} else if own == nil {
		return nil, noConfig.Errorf("Subject '%s' does not have subject-level compatibility configured", c.subject)
	}
	delete(shown, "subject")
	return shown, nil
}

func (c *call) putConfig() (any, error) {
	var asked object
	if err := c.decode(&asked); err != nil {
		return nil, err
	}
	if err := c.needWritable(); err != nil {
		return nil, err
	}
	if err := checkRules(asked["defaultRuleSet"]); err != nil {
		return nil, err
	}
	if err := checkRules(asked["overrideRuleSet"]); err != nil {
		return nil, err
	}
	// Validation follows an alias for everybody, and its errors describe the target's schemas.
	if target := field[string](asked, "alias"); target != "" {
		if err := c.need(acl.Describe, target); err != nil {
			return nil, err
		}
	}
	k := key{Type: configKey, Subject: c.subject}
	config := object{}
	changed := object{}
	maps.Copy(config, c.settings[k])
	for name, value := range asked {
		switch first, known := configFields[name]; {
		case string(value) == "null" && known, string(value) == `""` && known:
			delete(config, name)
		case string(value) == "null":
			continue
		case name == "compatibility":
			level := strings.ToUpper(field[string](asked, name))
			if !slices.Contains(levels, level) {
				return nil, invalidLevel.Errorf("Invalid compatibility level. Valid values are %s.", strings.Join(levels, ", "))
			}
			value = encode(level)
			config[levelField] = value
		case !known || !strings.Contains(first, string(value[:1])):
			return nil, invalidLevel.Errorf("This registry does not support the config %.100s=%.100s.", name, value)
		default:
			config[name] = value
		}
		changed[name] = value
	}
	c.put(k, config)
	c.out.Change = fmt.Sprintf("changed the config of %s: %.1000s", c.scope(), encode(withoutSecrets(changed)))
	return changed, c.checkLimits(0)
}

// withoutSecrets hides metadata and rules as a whole. Another layer may mark a property as sensitive, and nothing marks a rule's params.
func withoutSecrets(config object) object {
	shown := maps.Clone(config)
	for name, value := range config {
		if value[0] == '{' {
			shown[name] = encode("[hidden]")
		}
	}
	return shown
}

func (c *call) deleteConfig() (any, error) {
	was, err := c.getConfig()
	if err != nil {
		return nil, noSubject.Errorf("Subject '%s' not found.", c.subject)
	}
	if err := c.needWritable(); err != nil {
		return nil, err
	}
	c.erase(key{Type: configKey, Subject: c.subject})
	c.out.Change = "removed the config of " + c.scope()
	return was, nil
}

func (s *State) ownMode(subject string) string {
	return field[string](s.settings[key{Type: modeKey, Subject: subject}], "mode")
}

func (c *call) mode(subject string) string {
	switch {
	case c.ReadOnly != "":
		return modeReadOnly
	case c.ownMode("") == modeOverride:
		return modeOverride
	}
	return cmp.Or(c.ownMode(subject), c.ownMode(""), modeReadWrite)
}

func (c *call) needWritable() error {
	if mode := c.mode(c.subject); mode == modeReadOnly || mode == modeOverride {
		return NotPermitted.Errorf("Nothing can be changed, because %s.", cmp.Or(c.ReadOnly, c.scope()+" is in read-only mode"))
	}
	return nil
}

type modeBody struct {
	Mode string `json:"mode"`
}

func (c *call) getMode() (any, error) {
	if c.subject != "" && c.ownMode(c.subject) == "" && !c.flag("defaultToGlobal") {
		return nil, noMode.Errorf("Subject '%s' does not have subject-level mode configured", c.subject)
	}
	return modeBody{c.mode(c.subject)}, nil
}

func (c *call) putMode() (any, error) {
	var asked modeBody
	if err := c.decode(&asked); err != nil {
		return nil, err
	}
	asked.Mode = strings.ToUpper(asked.Mode)
	if !slices.Contains(modes, asked.Mode) {
		return nil, invalidMode.Errorf("Invalid mode. Valid values are %s.", strings.Join(modes, ", "))
	}
	if asked.Mode == modeImport && c.mode(c.subject) != modeImport && !c.flag("force") {
		for name := range c.subjects {
			if cmp.Or(c.subject, name) == name && c.latest(name, false) != nil {
				return nil, NotPermitted.Errorf("Cannot import since %s has schemas. Set force=true to import beside them.", c.scope())
			}
		}
	}
	c.put(key{Type: modeKey, Subject: c.subject}, asked)
	c.out.Change = fmt.Sprintf("set the mode of %s to %s", c.scope(), asked.Mode)
	if c.ownMode(c.subject) != "" {
		return asked, nil // A tenant at its limit must be able to leave a read-only mode, to delete.
	}
	return asked, c.checkLimits(0)
}

func (c *call) deleteMode() (any, error) {
	if c.subject != "" && c.ownMode(c.subject) == "" {
		return nil, noSubject.Errorf("Subject '%s' not found.", c.subject)
	}
	c.erase(key{Type: modeKey, Subject: c.subject})
	c.out.Change = "removed the mode of " + c.scope()
	return modeBody{cmp.Or(c.ownMode(c.subject), modeReadWrite)}, nil
}
