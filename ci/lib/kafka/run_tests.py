"""The program of ci/steps/kafka. It fails if a test fails or is skipped, or if no test runs."""

import logging
import sys
import tempfile
import unittest
from pathlib import Path

import common

# A failed step shows the end of this file.
logging.basicConfig(filename=f"{tempfile.gettempdir()}/clients.log")
with common.RUNNING:
    arguments = ["unittest", "discover", "--verbose", "--start-directory", str(Path(__file__).parent), *sys.argv[1:]]
    result = unittest.main(module=None, argv=arguments, exit=False, warnings="ignore").result
    sys.exit(not result.wasSuccessful() or bool(result.skipped) or not result.testsRun)
