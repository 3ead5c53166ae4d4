window.classic = true
