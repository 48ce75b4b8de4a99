// Package docs is the manual. Its tests hold the pages to the code, and generate the tables of metrics and config keys.
//
// It must never contain code that the product needs.
package docs
