package view

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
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
		Class   string       `xml:"classname,attr"`
		Name    string       `xml:"name,attr"`
		File    string       `xml:"file,attr,omitempty"`
		Line    int          `xml:"line,attr,omitempty"`
		Failure *junitReason `xml:"failure"`
		Skipped *junitReason `xml:"skipped"`
	}
	junitReason struct {
		Message string `xml:"message,attr"`
		Text    string `xml:",chardata"`
	}
)

// PrintJUnit prints a JUnit XML report with one suite per VPC and one test case per expectation.
// The errors with which an apply would reject the input become one more suite.
//
// passes is the result of the whole check. If the check tolerates an expectation that does not hold, its case is skipped.
func (p *Printer) PrintJUnit(result *api.VerifyReport, passes bool) error {
	report := junitSuites{Tests: len(result.Expectations)}
	for _, v := range result.Expectations {
		i := slices.IndexFunc(report.Suites, func(s junitSuite) bool { return s.Name == v.VPC })
		if i < 0 {
			i = len(report.Suites)
			report.Suites = append(report.Suites, junitSuite{Name: v.VPC})
		}
		suite := &report.Suites[i]

		testCase := junitCase{Class: v.VPC, Name: v.Name, File: v.File, Line: v.Line}
		reason := &junitReason{Message: v.Summary(), Text: strings.Join(v.Reasons(), "\n")}
		switch {
		case v.Holds:
		case passes:
			testCase.Skipped = reason
		default:
			testCase.Failure = reason
			suite.Failures++
			report.Failures++
		}
		suite.Tests++
		suite.Cases = append(suite.Cases, testCase)
	}

	if rejections := result.Diagnostics.Errors(); len(rejections) > 0 {
		failure := &junitReason{Message: "the apply would be rejected", Text: rejections.String()}
		cases := []junitCase{{Class: "apply", Name: "apply", Failure: failure}}
		report.Suites = append(report.Suites, junitSuite{Name: "apply", Tests: 1, Failures: 1, Cases: cases})
		report.Tests++
		report.Failures++
	}

	text, err := xml.MarshalIndent(report, "", "  ")
	if err != nil {
		return fmt.Errorf("writing XML: %w", err)
	}
	p.PrintExact(xml.Header + string(text) + "\n")
	return nil
}
