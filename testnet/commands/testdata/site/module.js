export const works = true
