//! Starts the playground.

use quorate_web::playground::site::Site;

fn main() {
    let root = gloo::utils::document().get_element_by_id("app").expect("index.html has the element");
    yew::Renderer::<Site>::with_root(root).render();
}
