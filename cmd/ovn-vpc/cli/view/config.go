package view

// Setting is a connection setting in effect.
type Setting struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Source string `json:"source"` // a flag, a variable, the path of a file, or "default"
}

// PrintSettings prints a table of connection settings.
func (p *Printer) PrintSettings(settings []Setting) {
	rows := [][]string{{"SETTING", "VALUE", "SOURCE"}}
	for _, s := range settings {
		rows = append(rows, []string{s.Name, s.Value, s.Source})
	}
	p.printTable("", rows)
}
