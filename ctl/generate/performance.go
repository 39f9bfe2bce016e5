package main

import (
	"fmt"
	"os"
)

const (
	figuresFile     = "docs/figures.toml"
	performanceFile = "docs/reference/performance.md"
	readmeFile      = "README.md"
)

// renderFigures returns the content of each file that shows measurements.
func renderFigures() (map[string][]byte, error) {
	text, err := os.ReadFile(figuresFile)
	if err != nil {
		return nil, err
	}
	data, err := parseFigures(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", figuresFile, err)
	}
	oldReadme, err := os.ReadFile(readmeFile)
	if err != nil {
		return nil, err
	}
	readme, err := data.Readme(string(oldReadme))
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{performanceFile: []byte(data.Page()), readmeFile: []byte(readme)}
	for _, table := range data.Tables {
		if table.Chart == "" {
			continue
		}
		chart, err := table.Draw()
		if err != nil {
			return nil, err
		}
		files["docs/images/"+table.Chart] = []byte(chart)
	}
	return files, nil
}
