//! Starts the labs and the grading page.

use quorate_web::playground::coursework::Coursework;

fn main() {
    let root = gloo::utils::document().get_element_by_id("labs").expect("index.html has the element");
    yew::Renderer::<Coursework>::with_root(root).render();
}
