"""A random walk of librbd, `rbd`, `nacre rbd` and NBD over the same images, and the model that judges it."""
