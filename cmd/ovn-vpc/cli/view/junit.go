package view

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// These types define the subset of the JUnit XML format that CI services read.
type (
	junitSuites struct {
		XMLName  xml.Name     `xml:"testsuites"`
		Tests    int          `xml:"tests,attr"`
		Failures int          `xml:"failures,attr"`
		Suites   []junitSuite `xml:"testsuite"`
	}
	junitSuite struct {
		Name     string      `xml:"name,attr"`
		Tests    int         `xml:"tests,attr"`
		Failures int         `xml:"failures,attr"`
		Cases    []junitCase `xml:"testcase"`
	}
	junitCase struct {
		Class   string        `xml:"classname,attr"`
		Name    string        `xml:"name,attr"`
		File    string        `xml:"file,attr,omitempty"`
		Line    int           `xml:"line,attr,omitempty"`
		Failure *junitFailure `xml:"failure"`
	}
	junitFailure struct {
		Message string `xml:"message,attr"`
		Text    string `xml:",chardata"`
	}
)

// PrintJUnit prints a JUnit XML report with one suite per VPC and one test case per expectation.
// The errors with which an apply would reject the input become one more suite.
func (p *Printer) PrintJUnit(verdicts []api.Verdict, rejections diag.Diagnostics) error {
	report := junitSuites{Tests: len(verdicts)}
	for _, v := range verdicts {
		i := slices.IndexFunc(report.Suites, func(s junitSuite) bool { return s.Name == v.VPC })
		if i < 0 {
			i = len(report.Suites)
			report.Suites = append(report.Suites, junitSuite{Name: v.VPC})
		}
		suite := &report.Suites[i]

		testCase := junitCase{Class: v.VPC, Name: v.Name, File: v.File, Line: v.Line}
		if !v.Holds {
			testCase.Failure = &junitFailure{Message: v.Summary(), Text: strings.Join(v.Reasons(), "\n")}
			suite.Failures++
			report.Failures++
		}
		suite.Tests++
		suite.Cases = append(suite.Cases, testCase)
	}

	if len(rejections) > 0 {
		failure := &junitFailure{Message: "the apply would be rejected", Text: rejections.String()}
		cases := []junitCase{{Class: "apply", Name: "apply", Failure: failure}}
		report.Suites = append(report.Suites, junitSuite{Name: "apply", Tests: 1, Failures: 1, Cases: cases})
		report.Tests++
		report.Failures++
	}

	text, err := xml.MarshalIndent(report, "", "  ")
	if err != nil {
		return fmt.Errorf("writing XML: %w", err)
	}
	p.Printf("%s%s\n", xml.Header, text)
	return nil
}
