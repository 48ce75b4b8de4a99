// Package diagnosis tests reports, diagnose and the runbooks that rely on them, against running clusters.
package diagnosis
