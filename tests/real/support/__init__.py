"""Libraries for the tests with real nodes. Scripts use them, too, so none of them imports pytest."""
