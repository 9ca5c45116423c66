"""What commands and jobs on images cost at a size, and at ten times that size."""
